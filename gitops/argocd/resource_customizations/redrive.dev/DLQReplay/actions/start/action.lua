if obj.status == nil or obj.status.preview == nil then
  error("there is no preview yet")
end
-- The token ensures that the replay sends exactly what the preview shows, or nothing.
obj.spec.action = "Replay"
obj.spec.previewToken = obj.status.preview.token
return obj
