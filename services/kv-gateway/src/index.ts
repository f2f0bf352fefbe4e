export type { AuditedKey, AuditEntry } from "./middleware/audit/audit-entry";
export { entryMatcher, type AuditQuery } from "./middleware/audit/audit-query";
export { entryOf, searchAuditLog, type AuditSearchResult } from "./middleware/audit/audit-search";
export type { AuditMessage } from "./middleware/audit/audit-server";
export { AUDIT_SETTINGS, checkAuditSettings } from "./settings/audit-settings";
export { isSelected, selectKey } from "./middleware/audit/key-selection";
export { AUTH_SETTINGS } from "./settings/auth-settings";
export { openAddresses } from "./monitoring/open-addresses";
export { ACCESS_SETTINGS } from "./settings/access-settings";
export { Gateway, type GatewayDependencies, type GatewayOptions } from "./gateway";
export { checkInspectionSettings, INSPECTION_SETTINGS } from "./settings/inspection-settings";
export { LIMIT_SETTINGS } from "./settings/limit-settings";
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
