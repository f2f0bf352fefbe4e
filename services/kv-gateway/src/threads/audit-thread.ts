import { parentPort } from "node:worker_threads";
import { messageOf } from "@quorate/base";
import type { AuditSearchAnswer, AuditSearchTask } from "../middleware/audit/audit-searches";
import { searchAuditLog } from "../middleware/audit/audit-search";

// Searches the audit log, which can take seconds.

parentPort!.on("message", ({ id, path, query }: AuditSearchTask) => {
  const answer = ((): AuditSearchAnswer => {
    try {
      return { id, result: searchAuditLog(path, query) };
    } catch (error) {
      return { id, failure: messageOf(error) };
    }
  })();
  parentPort!.postMessage(answer);
});
