import { quotaSubjectText } from "@quorate/protocol";
import { QUOTAS_MAX, type QuotaError, type QuotaExceededError } from "@quorate/state-machine";

/**
 * Returns the error message that a client gets for a quota error. etcd's own error messages are avoided,
 * because etcd's clients would conclude that the store is full, or would retry.
 */
export function quotaErrorText(error: QuotaError): string {
  switch (error.code) {
    case "quota-exceeded":
      return `quorate: quota exceeded: ${quotaSubjectText(error)} ${describeExceededLimit(error)}`;
    case "quota-not-found":
      return `quorate: ${quotaSubjectText(error)} has no quota`;
    case "quota-invalid":
      return `quorate: ${error.why}`;
    case "too-many-quotas":
      return `quorate: a cluster may have ${QUOTAS_MAX} quotas: remove one first`;
  }
}

function describeExceededLimit({ name, limit, use, added }: QuotaExceededError): string {
  switch (name) {
    case "bytes":
      return `has a limit of ${limit} bytes and uses ${use}; the request would add ${added}. Delete keys, or raise the quota`;
    case "keys":
      return `has a limit of ${limit} keys and uses ${use}; the request would add ${added}. Delete keys, or raise the quota`;
    case "historyBytes":
      return (
        `has a limit of ${limit} bytes of history and uses ${use}. Overwritten and deleted values count until a compaction: ` +
        "wait for the next one, compact now (quorate compact), set --auto-compaction-mode if nothing compacts, or raise the limit of history"
      );
    case "leases":
      return `has a limit of ${limit} leases and uses ${use}. Revoke leases or let them expire, or raise the quota`;
  }
}
