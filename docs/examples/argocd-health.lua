-- The health of a DistributedConfig in Argo CD: docs/guides/argo-cd-and-flux.md.
local answer = {status = "Progressing", message = "the operator has not processed it yet"}
local status = obj.status
if status == nil or status.observedGeneration ~= obj.metadata.generation then
  return answer
end
local conditions = {}
for _, condition in ipairs(status.conditions or {}) do
  conditions[condition.type] = condition
end
local ready = conditions.Ready
if ready ~= nil then
  answer.message = ready.message
  if conditions.Stalled ~= nil and conditions.Stalled.status == "True" then
    answer.status = "Degraded"
  elseif obj.spec.suspend or status.phase == "Paused" then
    answer.status = "Suspended"
  elseif ready.status == "True" then
    answer.status = "Healthy"
  end
end
return answer
