export type { AuditedKey, AuditEntry } from "./audit/audit-entry";
export { entryMatcher, type AuditQuery } from "./audit/audit-query";
export { entryOf, searchAuditLog, type AuditSearchResult } from "./audit/audit-search";
export type { AuditMessage } from "./audit/audit-server";
export { AUDIT_SETTINGS, checkAuditSettings } from "./audit/audit-settings";
export { isSelected, selectKey } from "./audit/key-selection";
export { AUTH_SETTINGS } from "./auth/auth-settings";
export { openAddresses } from "./client-port/open-addresses";
export { ACCESS_SETTINGS } from "./http/access-settings";
export { Gateway, type GatewayDependencies, type GatewayOptions } from "./gateway";
export { checkInspectionSettings, INSPECTION_SETTINGS } from "./inspection/inspection-settings";
export { LIMIT_SETTINGS } from "./limits/limit-settings";
export {
  KEEPALIVE_MS_MAX,
  parseGatewayOptions,
  REQUEST_BYTES_MAX,
  TXN_OPS_LIMIT,
  type GatewayProcessOptions,
} from "./options";
export { ETCD_COMPATIBLE_VERSION } from "./version";
export { startGateway, type GatewayEnvironment, type RunningGateway } from "./wiring";
export { REQUEST_BYTES_LIMIT } from "@quorate/state-machine";
