import { assertNever } from "@quorate/base";
import {
  checkCompact,
  checkPut,
  checkTxn,
  choosePath,
  isDeletionTooLarge,
  isTxnTooLarge,
  OperationRunner,
  runTxn,
  withoutPrevKv,
  type ResponseSizeLimits,
  type ResponseBudget,
  type DeleteRangeRequest,
  type PutRequest,
  type Revision,
  type TxnRequest,
  type WriteSession,
} from "@quorate/mvcc";
import type { Alarms } from "./alarms";
import { RESPONSE_LIMITS } from "./response-limits";
import type { AuthStore } from "./auth-row";
import { isClientWrite } from "./client-write";
import { authorizeCommand, type CallerAccess } from "./command-access";
import { LAST_REVISION, checkRevisionExhausted } from "./last-revision";
import { checkpointLeases, expireLease, grantLease, revokeLease, type LeaseStore } from "./lease-commands";
import type { MembershipSession } from "./membership-session";
import { hasPendingRevisionJump, type MembershipRequest } from "./membership/membership";
import type { QuotaCommand } from "./quotas/quota";
import { checkPutQuota, checkTxnQuota } from "./quotas/write-check";
import type { Command, CommandCost, CommandOutcome, CommittedEntry, StateError } from "./types";
import { revisionAfterOldFailover, rulesForVersion } from "./migrations/old-rules";

/**
 * The state that a command reads and changes. Each command creates at most one revision in the write session
 * (`session`).
 */
export interface CommandStore extends LeaseStore {
  readonly alarms: Alarms;
  readonly auth: AuthStore;
  readonly membership: MembershipSession;
  /** Returns an upper bound for the bytes of all keys and values that the session can read. */
  readonly storedBytes: () => number;
  /** The log entry that contains the current command. */
  entry: CommittedEntry;
  /**
   * The memory budget for reading the key-values of responses. Set only if a client of this member waits for
   * the response. So the budget differs between members, and must not decide whether a command fails.
   */
  responseBudget: ResponseBudget | undefined;
  /** The work that each command has caused, keyed by the command's outcome. See `ApplyResult.costs`. */
  costs: Map<CommandOutcome, CommandCost> | undefined;
}

/**
 * A command's work is measured in bytes, and each row adds this many. Processing a row takes about as long as
 * processing this many bytes.
 */
const ROW_COST_BYTES = 256;
/**
 * A command reports its cost (its work, measured in bytes) only above this limit. Gateways estimate smaller
 * costs well enough from the request.
 */
const UNREPORTED_COST_BYTES_MAX = 16 * 1024;

/** Runs a command, and measures its cost if a client waits for the response. */
export function runCommand(store: CommandStore, command: Command): CommandOutcome {
  const { session, responseBudget } = store;
  if (responseBudget === undefined) return checkAndRunCommand(store, command);
  const costBytesBefore = costBytesSoFar(session, responseBudget);
  session.rewrittenValues = undefined;
  const outcome = checkAndRunCommand(store, command);
  const costBytes = costBytesSoFar(session, responseBudget) - costBytesBefore;
  const { rewrittenValues: keptValues } = store.session;
  if (costBytes > UNREPORTED_COST_BYTES_MAX || keptValues !== undefined)
    (store.costs ??= new Map()).set(outcome, { bytes: costBytes, keptValues: keptValues ?? [] });
  return outcome;
}

function costBytesSoFar({ cost }: WriteSession, responseBudget: ResponseBudget): number {
  return ROW_COST_BYTES * cost.rows + cost.bytes + responseBudget.requestedBytes;
}

function checkAndRunCommand(store: CommandStore, command: Command): CommandOutcome {
  // These three commands don't create a revision.
  if (command.kind === "membership") return runMembership(store, command.request);
  if (command.kind === "voided") return failedOutcome({ code: "voided", index: command.request.index });
  if (command.kind === "apply-report")
    return { ok: true, response: { kind: "apply-report", response: { revision: store.session.revision } } };
  const { membership } = store.membership;
  const state = { revision: store.session.revision, clusterVersion: membership.clusterVersion };
  const refusal =
    store.alarms.checkCommand(command, membership) ??
    (store.auth.state.isEnabled ? authorizeCommand(toCallerAccess(store, command), command) : undefined) ??
    checkRevisionExhausted(command, state);
  if (refusal !== undefined) return failedOutcome(refusal);
  store.session.beginCommand();
  const outcome = runInSession(store, command);
  store.session.endCommand();
  if (membership.isUnused === true && outcome.ok && isClientWrite(command)) store.membership.markUsed();
  return outcome;
}

function toCallerAccess({ auth, leases }: CommandStore, { caller }: Command): CallerAccess {
  return { access: auth.access, caller, keysOfLease: (id) => leases.keysOf(id) };
}

/** A command that runs in the write session, and so may create a revision. */
type SessionCommand = Exclude<Command, { kind: "membership" | "voided" | "apply-report" }>;

function runInSession(store: CommandStore, command: SessionCommand): CommandOutcome {
  const { session } = store;
  switch (command.kind) {
    case "put":
      return runPut(store, command.request);
    case "delete-range":
      return runDeleteRange(store, command.request);
    case "txn":
      return runWriteTxn(store, command.request);
    case "compact":
      return runCompact(session, command.request.revision);
    case "lease-grant":
      return grantLease(store, command.request, command.caller?.user);
    case "lease-revoke":
      return revokeLease(store, command.request);
    case "lease-expire":
      return expireLease(store, command.request);
    case "lease-checkpoint":
      return checkpointLeases(store, command.request);
    case "alarm": {
      const alarms = store.alarms.change(command.request);
      return { ok: true, response: { kind: "alarm", response: { revision: session.revision, alarms } } };
    }
    case "auth": {
      const error = store.auth.change(command.request);
      if (error !== undefined) return failedOutcome(error);
      if (command.request.action === "user-delete") store.quotas.userDeleted(command.request.name);
      return { ok: true, response: { kind: "auth", response: { revision: session.revision } } };
    }
    case "quota":
      return runQuota(store, command.request);
    default:
      return assertNever(command);
  }
}

function runQuota({ session, quotas, auth }: CommandStore, command: QuotaCommand): CommandOutcome {
  const quotaOrError = quotas.change(command, session, auth.state);
  if (quotaOrError !== undefined && "code" in quotaOrError) return failedOutcome(quotaOrError);
  session.sizeListener = quotas;
  return {
    ok: true,
    response: { kind: "quota", response: { revision: session.revision, quota: quotaOrError } },
  };
}

function runPut(
  { session, leases, quotas, responseBudget }: CommandStore,
  request: PutRequest,
): CommandOutcome {
  const error =
    checkPut(session.view, request, leases) ??
    (session.sizeListener && checkPutQuota(quotas.prefixes, session, request));
  if (error !== undefined) return failedOutcome(error);
  const response =
    responseBudget !== undefined && request.prevKv
      ? new OperationRunner(session, responseBudget).put(request)
      : session.put(withoutPrevKv(request));
  return { ok: true, response: { kind: "put", response } };
}

function runDeleteRange(store: CommandStore, request: DeleteRangeRequest): CommandOutcome {
  const { session, responseBudget } = store;
  if (request.prevKv && isDeletionTooLarge(responseSizeLimits(store), request))
    return failedOutcome({ code: "answer-too-large" });
  const response =
    responseBudget === undefined
      ? session.deleteRange(withoutPrevKv(request))
      : new OperationRunner(session, responseBudget).deleteRange(request);
  return { ok: true, response: { kind: "delete-range", response } };
}

/**
 * Returns the size limits for a response, with the store in which to measure it. All members refuse a command
 * whose response would exceed the limits.
 */
function responseSizeLimits({ session, membership, storedBytes }: CommandStore): ResponseSizeLimits {
  const { limitsResponses } = rulesForVersion(membership.membership.clusterVersion);
  return {
    view: session.view,
    revision: session.revision,
    storedBytes: storedBytes(),
    keyValueBytesMax: RESPONSE_LIMITS.keyValueBytesMax,
    responseBytesMax: limitsResponses ? RESPONSE_LIMITS.responseBytesMax : Infinity,
  };
}

function runWriteTxn(store: CommandStore, txn: TxnRequest): CommandOutcome {
  const { session, leases, quotas } = store;
  const takenBranches = choosePath(session.view, txn, session.revision);
  const error =
    checkTxn(session.view, txn, takenBranches, session, leases) ??
    (session.sizeListener && checkTxnQuota(quotas.prefixes, session, txn, takenBranches));
  if (error !== undefined) return failedOutcome(error);
  if (isTxnTooLarge(responseSizeLimits(store), txn, takenBranches))
    return failedOutcome({ code: "answer-too-large" });
  session.beginTxn(txn, takenBranches);
  return {
    ok: true,
    response: { kind: "txn", response: runTxn(session, txn, takenBranches, store.responseBudget) },
  };
}

function runMembership(
  { membership, session, alarms }: CommandStore,
  request: MembershipRequest,
): CommandOutcome {
  const hadPendingRevisionJump = hasPendingRevisionJump(membership.membership);
  const outcome = membership.run(request);
  const { change } = request;
  const jumpToRevision = (revision: number): void =>
    session.jumpTo(Math.min(Math.max(revision, session.revision + 1), LAST_REVISION) as Revision);
  if (outcome.ok && change.kind === "failover")
    jumpToRevision(revisionAfterOldFailover(session.revision, change));
  if (outcome.ok && change.kind === "jump" && hadPendingRevisionJump) jumpToRevision(change.revision);
  if (outcome.ok && change.kind === "recover") {
    jumpToRevision(change.revision);
    // Clear all alarms, because an alarm about a lost member would stop writes for ever. Alarms whose cause
    // persists are raised again.
    for (const alarm of alarms.active) alarms.change({ action: "deactivate", ...alarm });
  }
  return outcome;
}

function runCompact(session: WriteSession, revision: Revision): CommandOutcome {
  const error = checkCompact(revision, session);
  if (error !== undefined) return failedOutcome(error);
  session.compact(revision);
  return { ok: true, response: { kind: "compact", response: { revision: session.revision } } };
}

function failedOutcome(error: StateError): CommandOutcome {
  return { ok: false, error };
}
