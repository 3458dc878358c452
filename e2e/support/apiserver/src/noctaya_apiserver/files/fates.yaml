# The phase of a Pod and the status of its containers, by `fate_of` the Pod.
slow:
  phase: Running
  container: &unready
    imageID: ""
    ready: false
    started: false
    restartCount: 0
    state:
      running: {startedAt: "${now}"}
ready:
  phase: Running
  container:
    <<: *unready
    ready: true
    started: true
missing:
  phase: Pending
  container:
    <<: *unready
    state:
      waiting: {reason: ImagePullBackOff, message: Back-off pulling image}
crash:
  phase: Running
  container:
    <<: *unready
    restartCount: 5
    state:
      waiting: {reason: CrashLoopBackOff, message: back-off 5m0s restarting}
    lastState:
      terminated: {exitCode: 1, reason: Error}
succeeded:
  phase: Succeeded
  container:
    <<: *unready
    state:
      terminated: {exitCode: 0, reason: Completed}
initializing:
  phase: Pending
  container:
    <<: *unready
    state:
      waiting: {reason: PodInitializing}
