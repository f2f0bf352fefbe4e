export { brokerCountAdvice, voterCountAdvice, type Advice } from "./cluster-advice";
export { clusterNameFromToken } from "./cluster-token";
export {
  ConfigurationError,
  InformationRequest,
  type BrokenRule,
  type ConfigurationProblem,
} from "./configuration-error";
export {
  defineOptions,
  flagName,
  listSetFlags,
  parseOptionsOrExit,
  pickOptions,
  type Environment,
  type OptionDefinition,
  type OptionsOf,
  type OptionsParser,
  type Parser,
} from "./define-options";
export { dnsSearchNames } from "./dns-search";
export { parseDurationMs } from "./duration";
export {
  fileSystemAdvice,
  inspectFileSystem,
  freeSpaceAdvice,
  formatMebibytes,
  listDataDirectory,
} from "./file-system";
export { failure, ok, warning, type Finding } from "./finding";
export {
  isEncryptedUrl,
  isLocalUrl,
  listenUrl,
  parseListenUrl,
  socketPathOf,
  withoutZone,
  withPort,
  withZoneSeparator,
} from "./listen-url";
export { checkLogOutputs, LOG_OPTIONS, toLoggerOptions, type LogSettings } from "./log-options";
export {
  parseByteSize,
  duration,
  integer,
  listOf,
  matching,
  onOrOff,
  oneOf,
  port,
  text,
  size,
} from "./schemas";
export {
  BROKER_OPTIONS,
  checkProbeOptions,
  NO_PROBES,
  processNameOption,
  PROBE_OPTIONS,
  SERVICE_OPTIONS,
} from "./service-options";
export { explainError, describeFileError } from "./file-errors";
export {
  checkClientCertificates,
  checkTlsSettings,
  TLS_SETTINGS,
  toTlsOptions,
  tlsWarnings,
  type AutoTlsSettings,
  type TlsSettings,
} from "./tls-settings";
export { unknownVariables, variableWarnings } from "./unknown-variables";
