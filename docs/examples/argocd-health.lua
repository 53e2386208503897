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
-- Whether a sync has set spec.pin. Argo CD does not compare a field that Git never had.
local function pin_is_from_git()
  for _, entry in ipairs(obj.metadata.managedFields or {}) do
    local syncs = entry.operation == "Apply" or entry.manager == "argocd-controller"
    local spec = (entry.fieldsV1 or {})["f:spec"] or {}
    if syncs and (spec["f:pin"] or {})["f:revision"] ~= nil then
      return true
    end
  end
  return false
end
local ready = conditions.Ready
if ready ~= nil then
  answer.message = ready.message
  if conditions.Stalled ~= nil and conditions.Stalled.status == "True" then
    answer.status = "Degraded"
  elseif obj.spec.pin ~= nil and not pin_is_from_git() then
    answer.status = "Suspended"
    answer.message = "pinned outside of Git, so commits are not published until `kubectl quorate " ..
      "unpin " .. obj.metadata.name .. "`: " .. ready.message
  elseif obj.spec.suspend or status.phase == "Paused" then
    answer.status = "Suspended"
  elseif ready.status == "True" then
    answer.status = "Healthy"
  end
end
return answer
