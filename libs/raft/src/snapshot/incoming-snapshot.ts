import { invariant } from "@quorate/base";
import type { Applier } from "../applier";
import type { InstallSnapshotMessage } from "../message";
import { assertNoConflict } from "../log/divergence";
import type { RaftMember } from "../member/member";
import type { Configuration, LogIndex, MemberId, SnapshotHead, Term } from "../types";

/**
 * "fetching", "staged": the old state stays in use, and the snapshot can still be discarded. "writing": the
 * log in memory already starts after the snapshot; the write that does the same on disk is outstanding.
 * "installing": that write is durable, and the snapshot is replacing the state.
 */
type PendingSnapshot =
  | { readonly kind: "none" }
  | {
      readonly kind: "fetching" | "staged";
      readonly from: MemberId;
      readonly term: Term;
      readonly transfer: number;
      readonly snapshot: SnapshotHead;
    }
  | {
      readonly kind: "writing";
      readonly transfer: number;
      readonly snapshot: SnapshotHead;
      readonly writeId: number;
    }
  | { readonly kind: "installing"; readonly snapshot: SnapshotHead };

const NONE: PendingSnapshot = { kind: "none" };

/**
 * A snapshot that replaces this member's state, because the leader no longer has the entries that the member
 * needs.
 *
 * It stays valid when the role or the term changes, because it contains only committed entries. It is
 * installed even if its configuration doesn't include this member: the member was removed, or a later entry
 * adds it.
 *
 * There is one snapshot at a time. The durable restart of the log is the point of no return: after it, a
 * crash at any time leads to the state of the snapshot.
 */
export class IncomingSnapshot {
  readonly #member: RaftMember;
  readonly #applier: Applier;
  #pending: PendingSnapshot = NONE;
  /**
   * True if the member can't continue from its state although the state is intact. The state is kept until a
   * snapshot replaces it, and the member may still lead.
   */
  #isRequested = false;

  constructor(dependencies: { readonly member: RaftMember; readonly applier: Applier }) {
    this.#member = dependencies.member;
    this.#applier = dependencies.applier;
  }

  /** True if the state must be replaced and no snapshot is being installed yet. */
  get isNeeded(): boolean {
    const { kind } = this.#pending;
    return !this.#keepsState && kind !== "writing" && kind !== "installing";
  }

  /** Asks for the leader's state on behalf of the shell, although the log is complete. */
  request(): void {
    this.#isRequested = true;
  }

  /**
   * Withdraws the request, because the state machine applies entries again. It may pass the requested
   * snapshot, which would then roll it back.
   */
  withdrawRequest(): void {
    this.#isRequested = false;
  }

  /** This member became leader, so it has all committed entries and needs no snapshot. */
  abandon(): void {
    const pending = this.#pending;
    if (pending.kind !== "fetching" && pending.kind !== "staged") return;
    this.#pending = NONE;
    this.#member.emit({ kind: "discard-snapshot", transfer: pending.transfer });
  }

  /**
   * Handles the leader's offer of a snapshot.
   *
   * @returns `undefined` if the snapshot is needed. Otherwise the index up to which this member has
   *   everything, as a response to the offer.
   */
  handleOffer(from: MemberId, message: InstallSnapshotMessage): LogIndex | undefined {
    const { log } = this.#member;
    const { snapshot, transfer, term } = message;
    assertNoConflict(log, snapshot);
    if (this.#keepsState) {
      if (snapshot.index > log.commit && log.contains(snapshot)) log.commitTo(snapshot.index);
      if (snapshot.index <= log.commit) return log.commit;
      // The log has lost entries that the state contains. A later view will include them.
      if (snapshot.index < this.#applier.applied) return undefined;
    } else if (snapshot.index < log.compacted.index) {
      return undefined; // the log starts later, so entries between the two would be missing
    } else if (this.#member.isStateIntact && snapshot.index <= this.#applier.applied) {
      return log.commit; // the state is already as new
    }
    const pending = this.#pending;
    if (pending.kind === "writing" || pending.kind === "installing") return undefined;
    if (pending.kind === "staged") {
      this.#install(pending.transfer, pending.snapshot);
      return undefined;
    }
    if (pending.kind === "fetching") {
      if (term < pending.term) return undefined;
      // A lower number from the same leader is an older offer that arrived late.
      if (term === pending.term && transfer <= pending.transfer) return undefined;
      this.#member.emit({ kind: "discard-snapshot", transfer: pending.transfer });
    }
    this.#pending = { kind: "fetching", from, term, transfer, snapshot };
    this.#member.emit({ kind: "fetch-snapshot", from, transfer, snapshot });
    return undefined;
  }

  /**
   * Handles a snapshot that is fetched and staged.
   *
   * @param mayInstall True if this member is a follower. Otherwise it waits for the next offer.
   */
  staged(transfer: number, mayInstall: boolean): void {
    const pending = this.#pending;
    if (pending.kind !== "fetching" || pending.transfer !== transfer) return;
    if (mayInstall) this.#install(transfer, pending.snapshot);
    else this.#pending = { ...pending, kind: "staged" };
  }

  failed(transfer: number): void {
    if (this.#pending.kind === "fetching" && this.#pending.transfer === transfer) this.#pending = NONE;
  }

  /** Starts the installation once the restart of the log is durable. */
  persisted(): void {
    const pending = this.#pending;
    if (pending.kind !== "writing" || !this.#member.isDurable(pending.writeId)) return;
    const { transfer, snapshot } = pending;
    this.#pending = { kind: "installing", snapshot };
    this.#member.emit({ kind: "install-snapshot", transfer, index: snapshot.index });
  }

  /**
   * Records that the snapshot has replaced the state.
   *
   * @returns The configuration of the snapshot, which now takes effect.
   */
  installed(index: LogIndex): Configuration {
    const pending = this.#pending;
    invariant(
      pending.kind === "installing" && pending.snapshot.index === index,
      "only the snapshot at the start of the log is installed",
      { index },
    );
    this.#pending = NONE;
    this.#applier.resume(index);
    this.#member.log.applied(index);
    this.#member.isStateIntact = true;
    this.#isRequested = false;
    return pending.snapshot.configuration;
  }

  get #keepsState(): boolean {
    return this.#member.isStateIntact && !this.#isRequested;
  }

  /**
   * Restarts the log after the staged snapshot. If the missing entries have arrived as appends meanwhile, the
   * snapshot is discarded instead.
   */
  #install(transfer: number, snapshot: SnapshotHead): void {
    const { log } = this.#member;
    const isBehind = this.#keepsState
      ? snapshot.index <= log.commit || log.contains(snapshot)
      : snapshot.index < log.compacted.index;
    // The member may have applied further entries since the offer, and then have come to need another
    // snapshot.
    if (isBehind || snapshot.index < this.#applier.applied) {
      this.#pending = NONE;
      this.#member.emit({ kind: "discard-snapshot", transfer });
      return;
    }
    // A log that contains the snapshot's last entry is kept, because later entries may already be
    // acknowledged.
    const restart = { snapshot, keepsEntries: log.contains(snapshot) };
    const writeId = this.#member.restartLog(restart);
    this.#applier.suspend();
    this.#member.isStateIntact = false;
    this.#pending = { kind: "writing", transfer, snapshot, writeId };
  }
}
