if obj.status == nil or obj.status.preview == nil then
  error("there is no preview yet")
end
-- With the token, exactly what the preview shows is sent, or nothing.
obj.spec.action = "Replay"
obj.spec.previewToken = obj.status.preview.token
return obj
