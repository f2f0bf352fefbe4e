import { assertNever } from "@quorate/base";
import type { AccessControl, AuthError, Caller } from "@quorate/auth";
import { NO_LEASE, type LeaseId } from "@quorate/lease";
import type { DeleteRangeRequest, PutRequest, RequestOp, TxnRequest } from "@quorate/mvcc";
import type { Command, ReadCommand } from "./types";

/** What the checks of one caller need. */
export interface CallerAccess {
  readonly access: AccessControl;
  /** `undefined`: the request names no caller. */
  readonly caller: Caller | undefined;
  /** The keys that are attached to a lease, in any order. */
  readonly keysOfLease: (id: LeaseId) => Iterable<Uint8Array>;
}

/**
 * Returns why the caller may not run the command, while authentication is on. Every kind of command and every nested request has its
 * rule here. The rules have etcd's order, so that a request with several faults gets etcd's error.
 */
export function refusalOfCommand(by: CallerAccess, command: Command): AuthError | undefined {
  const { access, caller } = by;
  switch (command.kind) {
    case "put":
      return refusalOfPut(by, command.request);
    case "delete-range":
      return refusalOfDelete(by, command.request);
    case "txn":
      return refusalOfTxn(by, command.request);
    case "lease-grant":
      return access.refusalOfUser(caller);
    case "lease-revoke":
      return access.refusalOfUser(caller) ?? refusalOfLeaseKeys(by, command.request.id, "write");
    case "auth":
      return access.refusalOfRoot(caller);
    case "quota":
      return command.request.action === "count" ? undefined : access.refusalOfRoot(caller);
    case "compact":
    case "alarm":
      // Leaders do this, too, and name no caller. Gateways name one for each request of a client.
      return caller === undefined ? undefined : access.refusalOfRoot(caller);
    case "lease-expire":
    case "lease-checkpoint":
    case "membership":
    case "apply-report":
    case "voided":
      return undefined; // only members write these
    default:
      return assertNever(command);
  }
}

/**
 * Returns why the caller may not get the response to a read, while authentication is on.
 *
 * @param leases Lists all leases.
 */
export function refusalOfRead(
  by: CallerAccess,
  command: ReadCommand,
  leases: () => readonly LeaseId[],
): AuthError | undefined {
  const { access, caller } = by;
  switch (command.kind) {
    case "range":
    case "page":
    case "slice":
    case "unread":
      return access.refusalOfRead(caller, command.request);
    case "txn":
      return refusalOfTxn(by, command.request);
    case "lease-access":
      return access.refusalOfUser(caller) ?? refusalOfLeaseKeys(by, command.id, command.access);
    case "leases":
      // The ids alone would let the caller ask about leases of others, or end them.
      return (
        access.refusalOfUser(caller) ?? firstRefusal(leases(), (id) => refusalOfLeaseKeys(by, id, "read"))
      );
    case "alarms":
      return access.refusalOfUser(caller);
    case "quotas":
      return command.request.isLiveOnly ? undefined : access.refusalOfUser(caller);
    case "auth":
      return undefined; // only gateways ask
    default:
      return assertNever(command);
  }
}

function refusalOfPut(by: CallerAccess, { key, lease, prevKv }: PutRequest): AuthError | undefined {
  const { access, caller } = by;
  const range = { key, rangeEnd: undefined };
  return (
    access.refusalOfWrite(caller, range) ??
    // The end of the lease would delete the key, and its keys show who else uses it.
    (lease === NO_LEASE ? undefined : refusalOfLeaseKeys(by, lease, "write")) ??
    (prevKv ? access.refusalOfRead(caller, range) : undefined)
  );
}

function refusalOfDelete(
  { access, caller }: CallerAccess,
  request: DeleteRangeRequest,
): AuthError | undefined {
  return (
    access.refusalOfWrite(caller, request) ??
    (request.prevKv ? access.refusalOfRead(caller, request) : undefined)
  );
}

/** Both branches are checked: which one runs would tell the caller something about the compared keys. */
function refusalOfTxn(by: CallerAccess, { compare, success, failure }: TxnRequest): AuthError | undefined {
  return (
    firstRefusal(compare, (compared) => by.access.refusalOfRead(by.caller, compared)) ??
    firstRefusal([...success, ...failure], (operation) => refusalOfOperation(by, operation)) ??
    // An empty transaction still tells the revision.
    by.access.refusalOfUser(by.caller)
  );
}

function refusalOfOperation(by: CallerAccess, operation: RequestOp): AuthError | undefined {
  switch (operation.kind) {
    case "range":
      return by.access.refusalOfRead(by.caller, operation.request);
    case "put":
      return refusalOfPut(by, operation.request);
    case "delete-range":
      return refusalOfDelete(by, operation.request);
    case "txn":
      return refusalOfTxn(by, operation.request);
    case "none":
      return undefined;
    default:
      return assertNever(operation);
  }
}

function refusalOfLeaseKeys(
  { access, caller, keysOfLease }: CallerAccess,
  lease: LeaseId,
  wanted: "read" | "write",
): AuthError | undefined {
  if (access.refusalOfRoot(caller) === undefined) return undefined;
  return firstRefusal(keysOfLease(lease), (key) => {
    const range = { key, rangeEnd: undefined };
    return wanted === "read" ? access.refusalOfRead(caller, range) : access.refusalOfWrite(caller, range);
  });
}

function firstRefusal<Item>(
  items: Iterable<Item>,
  refusalOf: (item: Item) => AuthError | undefined,
): AuthError | undefined {
  for (const item of items) {
    const refusal = refusalOf(item);
    if (refusal !== undefined) return refusal;
  }
  return undefined;
}
