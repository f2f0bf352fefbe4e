export { CORRUPTION_CODES } from "./actors/verification";
export type { AgentStatus, BackupNotice, BackupSummary } from "./agent-status";
export { cronFault, cronSchedule } from "./cron-schedule";
export { makeBackup } from "./one-backup";
export { recordVerification } from "./manual-verification";
export { parseAgentOptions, RETENTION_DEFAULT } from "./options";
export { startAgent } from "./wiring";
