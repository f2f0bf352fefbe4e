export { connectService, OWN_BROKER_PINGS, type ServiceConnectionOptions } from "./connect-service";
export { DIRECT_SETTINGS } from "./direct/direct-settings";
export { createMemberDirectLink, type DirectHosts } from "./direct/direct-link";
export { ClusterBinding } from "./one-cluster/cluster-binding";
export { serveOneCluster } from "./one-cluster/serve-one-cluster";
export { reportPresence } from "./presence";
export { logRequestBug, onStopSignals, onUnexpectedError } from "./process-events";
export { describeProcess } from "./describe-process";
export { runStateless, STATELESS_EXIT, type ProcessEnvironment, type RunningService } from "./run-stateless";
