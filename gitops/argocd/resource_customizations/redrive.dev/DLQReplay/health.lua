local status = obj.status or {}
local conditions = {}
for _, condition in ipairs(status.conditions or {}) do
  conditions[condition.type] = condition
end

local function holds(name)
  return conditions[name] ~= nil and conditions[name].status == "True"
end

local summary = conditions.Succeeded
if summary == nil or status.observedGeneration ~= obj.metadata.generation then
  return { status = "Progressing", message = "Waiting for the Redrive operator" }
end

-- What is neither at work nor over waits for a person: a preview, or a pause.
local health = "Suspended"
if holds("Stalled") then
  health = "Degraded"
elseif holds("Finished") then
  health = "Healthy"
elseif holds("Reconciling") then
  health = "Progressing"
end
return { status = health, message = summary.reason .. ": " .. summary.message }
