export type { AuditedKey, AuditEntry } from "./middleware/audit/audit-entry";
export { entryMatcher, type AuditQuery } from "./middleware/audit/audit-query";
export { parseAuditEntry, searchAuditLog, type AuditSearchResult } from "./middleware/audit/audit-search";
export type { AuditMessage } from "./middleware/audit/audit-server";
export { isSearchableOperation } from "./middleware/audit/described-operations";
export { isSelected, selectKey } from "./middleware/audit/key-selection";
export { openAddresses } from "./monitoring/open-addresses";
export { Gateway, type GatewayDependencies, type GatewayOptions } from "./gateway";
export {
  checkGatewaySettings,
  GATEWAY_SETTINGS,
  parseGatewayOptions,
  type GatewayProcessOptions,
} from "./options";
export { ETCD_COMPATIBLE_VERSION } from "./version";
export { startGateway, type GatewayEnvironment, type RunningGateway } from "./wiring";
