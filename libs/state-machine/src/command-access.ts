import { assertNever } from "@quorate/base";
import type { AccessControl, AuthError, Caller } from "@quorate/auth";
import { NO_LEASE, type LeaseId } from "@quorate/lease";
import type { DeleteRangeRequest, PutRequest, RequestOp, TxnRequest } from "@quorate/mvcc";
import type { Command, ReadCommand } from "./types";

/** The inputs for the permission checks of one caller. */
export interface CallerAccess {
  readonly access: AccessControl;
  /** The caller, or `undefined` if the request has none. */
  readonly caller: Caller | undefined;
  /** The keys that are attached to a lease, in any order. */
  readonly keysOfLease: (id: LeaseId) => Iterable<Uint8Array>;
}

/**
 * Checks that the caller may run the command while authentication is on, and returns the error if not. Every
 * kind of command and every nested request has its rule here. The rules run in the same order as in etcd, so
 * that a request with several faults gets etcd's error.
 */
export function authorizeCommand(context: CallerAccess, command: Command): AuthError | undefined {
  const { access, caller } = context;
  switch (command.kind) {
    case "put":
      return authorizePut(context, command.request);
    case "delete-range":
      return authorizeDelete(context, command.request);
    case "txn":
      return authorizeTxn(context, command.request);
    case "lease-grant":
      return access.checkUser(caller);
    case "lease-revoke":
      return access.checkUser(caller) ?? authorizeLeaseKeys(context, command.request.id, "write");
    case "auth":
      return access.checkRoot(caller);
    case "quota":
      return command.request.action === "count" ? undefined : access.checkRoot(caller);
    case "compact":
    case "alarm":
      // Leaders also propose these commands, without a caller. Gateways set a caller for each request of a
      // client.
      return caller === undefined ? undefined : access.checkRoot(caller);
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
 * Checks that the caller may perform a read while authentication is on, and returns the error if not.
 *
 * @param leases Lists all leases.
 */
export function authorizeRead(
  context: CallerAccess,
  command: ReadCommand,
  leases: () => readonly LeaseId[],
): AuthError | undefined {
  const { access, caller } = context;
  switch (command.kind) {
    case "range":
    case "page":
    case "slice":
    case "unread":
      return access.checkRead(caller, command.request);
    case "txn":
      return authorizeTxn(context, command.request);
    case "lease-access":
      return access.checkUser(caller) ?? authorizeLeaseKeys(context, command.id, command.access);
    case "leases":
      // Even the ids are protected: they would let the caller query or revoke the leases of others.
      return (
        access.checkUser(caller) ?? firstError(leases(), (id) => authorizeLeaseKeys(context, id, "read"))
      );
    case "alarms":
      return access.checkUser(caller);
    case "quotas":
      return command.request.isLiveOnly ? undefined : access.checkUser(caller);
    case "auth":
      return undefined; // only gateways send this read
    default:
      return assertNever(command);
  }
}

function authorizePut(context: CallerAccess, { key, lease, prevKv }: PutRequest): AuthError | undefined {
  const { access, caller } = context;
  const range = { key, rangeEnd: undefined };
  return (
    access.checkWrite(caller, range) ??
    // Attaching a key to a lease needs write access to all keys of that lease. Whoever ends the lease deletes
    // the new key too. A lease has no owner, so only its attached keys show who else uses it.
    (lease === NO_LEASE ? undefined : authorizeLeaseKeys(context, lease, "write")) ??
    (prevKv ? access.checkRead(caller, range) : undefined)
  );
}

function authorizeDelete(
  { access, caller }: CallerAccess,
  request: DeleteRangeRequest,
): AuthError | undefined {
  return (
    access.checkWrite(caller, request) ?? (request.prevKv ? access.checkRead(caller, request) : undefined)
  );
}

/**
 * Checks the permissions for both branches of a transaction. If only the executed branch were checked, the
 * result would reveal something about the compared keys.
 */
function authorizeTxn(
  context: CallerAccess,
  { compare, success, failure }: TxnRequest,
): AuthError | undefined {
  return (
    firstError(compare, (comparison) => context.access.checkRead(context.caller, comparison)) ??
    firstError([...success, ...failure], (operation) => authorizeOperation(context, operation)) ??
    // Even an empty transaction reveals the revision, so it needs a valid user.
    context.access.checkUser(context.caller)
  );
}

function authorizeOperation(context: CallerAccess, operation: RequestOp): AuthError | undefined {
  switch (operation.kind) {
    case "range":
      return context.access.checkRead(context.caller, operation.request);
    case "put":
      return authorizePut(context, operation.request);
    case "delete-range":
      return authorizeDelete(context, operation.request);
    case "txn":
      return authorizeTxn(context, operation.request);
    case "none":
      return undefined;
    default:
      return assertNever(operation);
  }
}

function authorizeLeaseKeys(
  { access, caller, keysOfLease }: CallerAccess,
  lease: LeaseId,
  requiredAccess: "read" | "write",
): AuthError | undefined {
  if (access.checkRoot(caller) === undefined) return undefined;
  return firstError(keysOfLease(lease), (key) => {
    const range = { key, rangeEnd: undefined };
    return requiredAccess === "read" ? access.checkRead(caller, range) : access.checkWrite(caller, range);
  });
}

function firstError<Item>(
  items: Iterable<Item>,
  check: (item: Item) => AuthError | undefined,
): AuthError | undefined {
  for (const item of items) {
    const refusal = check(item);
    if (refusal !== undefined) return refusal;
  }
  return undefined;
}
