import type { Command } from "./types";

/**
 * Whether a command stores something that a client relies on. The other commands occur even in a cluster
 * without clients, which still expires leases, compacts, and changes its members and its token signing key.
 */
export function isClientWrite(command: Command): boolean {
  switch (command.kind) {
    case "put":
    case "delete-range":
    case "txn":
    case "lease-grant":
    case "lease-revoke":
    case "quota":
      return true;
    case "auth":
      return command.request.action !== "set-token-key";
    case "compact":
    case "lease-expire":
    case "lease-checkpoint":
    case "alarm":
    case "membership":
    case "apply-report":
    case "voided":
      return false;
  }
}
