import { parentPort } from "node:worker_threads";
import { messageOf } from "@quorate/base";
import type { AuditSearchOutcome, AuditSearchTask } from "../middleware/audit/audit-searches";
import { searchAuditLog } from "../middleware/audit/audit-search";

// A worker thread that searches the audit log, which can take seconds.

parentPort!.on("message", ({ path, query }: AuditSearchTask) => {
  let outcome: AuditSearchOutcome;
  try {
    outcome = searchAuditLog(path, query);
  } catch (error) {
    outcome = messageOf(error);
  }
  parentPort!.postMessage(outcome);
});
