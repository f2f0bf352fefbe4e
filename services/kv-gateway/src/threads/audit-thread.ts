import { parentPort } from "node:worker_threads";
import { messageOf } from "@quorate/base";
import type { AuditSearchAnswer, AuditSearchTask } from "../middleware/audit/audit-searches";
import { searchAuditLog } from "../middleware/audit/audit-search";

// Searches the audit log, which can take seconds.

parentPort!.on("message", ({ path, query }: AuditSearchTask) => {
  let answer: AuditSearchAnswer;
  try {
    answer = searchAuditLog(path, query);
  } catch (error) {
    answer = messageOf(error);
  }
  parentPort!.postMessage(answer);
});
