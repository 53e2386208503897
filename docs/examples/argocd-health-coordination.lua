-- The health of a ClusterQuorum, a DistributedCounter or a DistributedQueue in Argo CD:
-- docs/guides/argo-cd-and-flux.md.
if obj.kind == "ClusterQuorum" then
  local status = obj.status or {}
  if status.observedGeneration ~= obj.metadata.generation then
    return {status = "Progressing", message = "the operator has not processed it yet"}
  end
  local answer = {status = "Healthy"}
  for _, condition in ipairs(status.conditions or {}) do
    if condition.status == "True" and condition.type == "Stalled" then
      return {status = "Degraded", message = condition.message}
    elseif condition.status == "True" and condition.type == "Reconciling" then
      answer = {status = "Progressing", message = condition.message}
    end
  end
  return answer
end
local recorded = (obj.metadata.annotations or {})["quorate.io/uid"]
-- A counter of several clusters continues with its register after a restore.
local is_local = obj.spec.clusterQuorumRef == nil and obj.spec.clusterSet == nil
if is_local and recorded ~= nil and recorded ~= obj.metadata.uid then
  local command = obj.kind == "DistributedQueue" and "queue" or "counter"
  return {
    status = "Degraded",
    message = "restored or created again, so it rejects operations until `kubectl quorate " .. command ..
      " resume " .. obj.metadata.name .. " NUMBER`",
  }
end
return {status = "Healthy"}
