import { parentPort } from "node:worker_threads";
import type { AuditSearchAnswer, AuditSearchTask } from "../middleware/audit/audit-searches";
import { searchAuditLog } from "../middleware/audit/audit-search";

// Searches the audit log, which can take seconds.

parentPort!.on("message", ({ id, path, query }: AuditSearchTask) => {
  const answer = ((): AuditSearchAnswer => {
    try {
      return { id, result: searchAuditLog(path, query) };
    } catch (error) {
      return { id, failure: (error as Error).message };
    }
  })();
  parentPort!.postMessage(answer);
});
