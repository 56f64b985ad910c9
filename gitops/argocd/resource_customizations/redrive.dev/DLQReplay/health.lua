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

-- A replay that is neither running nor finished waits for a user. A sync with a PostSync hook waits until everything is Healthy,
-- and holds back later commits until then, so a preview must count as that.
local health = "Suspended"
if summary.reason == "AwaitingReplay" then
  health = "Healthy"
end
if holds("Stalled") then
  health = "Degraded"
elseif holds("Finished") then
  health = "Healthy"
elseif holds("Reconciling") then
  health = "Progressing"
end
return { status = health, message = summary.reason .. ": " .. summary.message }
