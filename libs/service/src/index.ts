export { connectService, OWN_BROKER_PINGS, type ServiceConnectionOptions } from "./connect-service";
export { DIRECT_SETTINGS } from "./direct/direct-settings";
export { createMemberDirectLink, type DirectHosts } from "./direct/direct-way";
export { ClusterBinding } from "./one-cluster/cluster-binding";
export { serveOneCluster } from "./one-cluster/serve-one-cluster";
export { reportPresence } from "./presence";
export { logRequestBug, onStopSignals, onUnexpectedError } from "./process-events";
export { describeProcess } from "./process-facts";
export { runStateless, STATELESS_EXIT, type ProcessEnvironment, type RunningService } from "./run-stateless";
