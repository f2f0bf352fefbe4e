export { TestClusterError, type TestClusterErrorCode } from "./cluster/errors";
export type { SeparateServicesOptions, ServiceKind, TestCluster, TestServices } from "./cluster/test-cluster";
export {
  startTestCluster,
  startTestServices,
  type TestClusterOptions,
  type TestServicesOptions,
} from "./processes/start-test-cluster";
