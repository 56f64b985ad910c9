local status = obj.status or {}
local conditions = {}
for _, condition in ipairs(status.conditions or {}) do
  conditions[condition.type] = condition
end

local function holds(name)
  return conditions[name] ~= nil and conditions[name].status == "True"
end

local summary = conditions.Ready
if summary == nil or status.observedGeneration ~= obj.metadata.generation then
  return { status = "Progressing", message = "Waiting for the Redrive operator" }
end

local health = "Progressing"
if holds("Stalled") then
  health = "Degraded"
elseif holds("Suspended") then
  health = "Suspended"
elseif holds("Ready") then
  -- A warning is shown but doesn't block the sync, because the consumers that resolve it may come in a later wave.
  health = "Healthy"
  if holds("Degraded") then
    summary = conditions.Degraded
  end
end
return { status = health, message = summary.reason .. ": " .. summary.message }
