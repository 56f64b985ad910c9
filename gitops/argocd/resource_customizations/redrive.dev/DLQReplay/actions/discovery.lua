local status = obj.status or {}
local finished = obj.spec.cancel == true
for _, condition in ipairs(status.conditions or {}) do
  finished = finished or (condition.type == "Finished" and condition.status == "True")
end

local preview = status.preview or { messages = 0 }
local sendable = preview.messages > 0 and status.observedGeneration == obj.metadata.generation
for _, problem in ipairs(preview.problems or {}) do
  sendable = sendable and not problem.blocking
end

local started = (obj.spec.action or "Preview") ~= "Preview"
local paused = obj.spec.suspend == true
return {
  start = { disabled = finished or started or not sendable },
  pause = { disabled = finished or paused or not started },
  resume = { disabled = finished or not paused },
  cancel = { disabled = finished or not started },
}
