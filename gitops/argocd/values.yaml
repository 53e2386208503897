# Generated: see gitops/README.md.
configs:
  cm:
    resource.customizations.health.apps_DaemonSet: |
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
    resource.customizations.health.apps_Deployment: |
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
    resource.customizations.health.apps_StatefulSet: |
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
    resource.customizations.health.quorate.io_ClusterQuorum: |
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
    resource.customizations.health.quorate.io_DistributedConfig: |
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
    resource.customizations.health.quorate.io_DistributedCounter: |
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
    resource.customizations.health.quorate.io_DistributedQueue: |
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
