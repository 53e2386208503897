-- The health of a Deployment, StatefulSet or DaemonSet in Argo CD: docs/guides/argo-cd-and-flux.md.
-- It replaces the built-in checks, and differs from them only by the condition quorate.io/Accepted.
local spec, status = obj.spec or {}, obj.status or {}
local strategy = spec.updateStrategy or {}
local conditions = {}
for _, condition in ipairs(status.conditions or {}) do
  conditions[condition.type] = condition
end
local function count(field)
  return status[field] or 0
end
-- Says what the rollout waits for, if the status counts fewer pods in this field than are needed.
local function lacks(field, needed)
  if count(field) < needed then
    return "waiting for the rollout: " .. field .. " is " .. count(field) .. " of " .. needed
  end
end

local waits = {}
function waits.Deployment()
  return lacks("updatedReplicas", spec.replicas or 0)
    or lacks("updatedReplicas", count("replicas"))
    or lacks("availableReplicas", count("updatedReplicas"))
end
function waits.StatefulSet()
  local replicas = spec.replicas or 0
  local unready = lacks("readyReplicas", replicas)
  if unready or strategy.type == "OnDelete" then
    return unready
  elseif strategy.rollingUpdate ~= nil then
    return lacks("updatedReplicas", replicas - (strategy.rollingUpdate.partition or replicas))
  elseif status.updateRevision ~= status.currentRevision then
    return "waiting for all pods to have the revision " .. (status.updateRevision or "")
  end
end
function waits.DaemonSet()
  if strategy.type ~= "OnDelete" then
    local nodes = count("desiredNumberScheduled")
    return lacks("updatedNumberScheduled", nodes) or lacks("numberAvailable", nodes)
  end
end

local accepted, progressing = conditions["quorate.io/Accepted"] or {}, conditions.Progressing or {}
if spec.paused then
  return {status = "Suspended", message = "the rollout is paused"}
elseif count("observedGeneration") < (obj.metadata.generation or 0) then
  return {status = "Progressing", message = "its controller has not seen the change yet"}
elseif accepted.status == "False" then
  return {status = "Degraded", message = accepted.message or accepted.reason}
elseif obj.kind == "Deployment" and progressing.reason == "ProgressDeadlineExceeded" then
  return {status = "Degraded", message = progressing.message or progressing.reason}
elseif accepted.status == "Unknown" then
  return {status = "Progressing", message = accepted.message or accepted.reason}
end
local wait = waits[obj.kind]()
return {status = wait and "Progressing" or "Healthy", message = wait or ""}
