local status = obj.status or {}
local over = obj.spec.cancel == true
for _, condition in ipairs(status.conditions or {}) do
  over = over or (condition.type == "Finished" and condition.status == "True")
end

local preview = status.preview or { messages = 0 }
local sendable = preview.messages > 0 and status.observedGeneration == obj.metadata.generation
for _, problem in ipairs(preview.problems or {}) do
  sendable = sendable and not problem.blocking
end

local started = (obj.spec.action or "Preview") ~= "Preview"
local paused = obj.spec.suspend == true
return {
  start = { disabled = over or started or not sendable },
  pause = { disabled = over or paused or not started },
  resume = { disabled = over or not paused },
  cancel = { disabled = over or not started },
}
