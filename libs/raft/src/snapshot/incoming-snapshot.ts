import { invariant } from "@quorate/base";
import type { Applier } from "../applier";
import type { InstallSnapshotMessage } from "../message";
import { assertNoConflict } from "../log/divergence";
import type { RaftMember } from "../member/member";
import type { Configuration, LogIndex, MemberId, SnapshotHead, Term } from "../types";

/**
 * The stages of receiving a snapshot.
 *
 * - "fetching", "staged": the old state stays in use, and the snapshot can still be discarded.
 * - "writing": the log in memory already starts after the snapshot, but that reset is not durable yet.
 * - "installing": the reset is durable, and the snapshot is replacing the state.
 */
type PendingSnapshot =
  | { readonly kind: "none" }
  | {
      readonly kind: "fetching" | "staged";
      readonly from: MemberId;
      readonly term: Term;
      /** The id of the snapshot transfer. */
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

const NO_PENDING_SNAPSHOT: PendingSnapshot = { kind: "none" };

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
  #pendingSnapshot: PendingSnapshot = NO_PENDING_SNAPSHOT;
  /**
   * True if the shell (the I/O layer) has asked for a snapshot because it can't apply further entries. The
   * state is still intact: it is kept until a snapshot replaces it, and the member may still lead.
   */
  #isRequested = false;

  constructor(dependencies: { readonly member: RaftMember; readonly applier: Applier }) {
    this.#member = dependencies.member;
    this.#applier = dependencies.applier;
  }

  /** True if the state must be replaced and no snapshot is being installed yet. */
  get isNeeded(): boolean {
    const { kind } = this.#pendingSnapshot;
    return !this.#isOwnStateUsable && kind !== "writing" && kind !== "installing";
  }

  /**
   * Requests a snapshot from the leader, although the log is complete. Used when this member can't apply an
   * entry.
   */
  request(): void {
    this.#isRequested = true;
  }

  /**
   * Withdraws the request for a snapshot, because the state machine applies entries again. The state may
   * advance beyond the requested snapshot, and installing the snapshot would then roll the state back.
   */
  withdrawRequest(): void {
    this.#isRequested = false;
  }

  /** This member became leader, so it has all committed entries and needs no snapshot. */
  abandon(): void {
    const pendingSnapshot = this.#pendingSnapshot;
    if (pendingSnapshot.kind !== "fetching" && pendingSnapshot.kind !== "staged") return;
    this.#pendingSnapshot = NO_PENDING_SNAPSHOT;
    this.#member.emit({ kind: "discard-snapshot", transfer: pendingSnapshot.transfer });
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
    if (this.#isOwnStateUsable) {
      if (snapshot.index > log.commit && log.contains(snapshot)) log.commitTo(snapshot.index);
      if (snapshot.index <= log.commit) return log.commit;
      // The log has lost entries that are already applied, and this snapshot is older than the state. Wait
      // for a newer snapshot.
      if (snapshot.index < this.#applier.applied) return undefined;
    } else if (snapshot.index < log.compacted.index) {
      // The log starts after the snapshot's end, so the entries in between would be missing.
      return undefined;
    } else if (this.#member.isStateIntact && snapshot.index <= this.#applier.applied) {
      return log.commit; // the state is at least as new as the snapshot
    }
    const pendingSnapshot = this.#pendingSnapshot;
    if (pendingSnapshot.kind === "writing" || pendingSnapshot.kind === "installing") return undefined;
    if (pendingSnapshot.kind === "staged") {
      this.#install(pendingSnapshot.transfer, pendingSnapshot.snapshot);
      return undefined;
    }
    if (pendingSnapshot.kind === "fetching") {
      if (term < pendingSnapshot.term) return undefined;
      // A lower transfer id from the same leader is an older offer that arrived late.
      if (term === pendingSnapshot.term && transfer <= pendingSnapshot.transfer) return undefined;
      this.#member.emit({ kind: "discard-snapshot", transfer: pendingSnapshot.transfer });
    }
    this.#pendingSnapshot = { kind: "fetching", from, term, transfer, snapshot };
    this.#member.emit({ kind: "fetch-snapshot", from, transfer, snapshot });
    return undefined;
  }

  /**
   * Handles a snapshot that is fetched and staged.
   *
   * @param mayInstall True if this member is a follower. Otherwise it waits for the next offer.
   */
  staged(transfer: number, mayInstall: boolean): void {
    const pendingSnapshot = this.#pendingSnapshot;
    if (pendingSnapshot.kind !== "fetching" || pendingSnapshot.transfer !== transfer) return;
    if (mayInstall) this.#install(transfer, pendingSnapshot.snapshot);
    else this.#pendingSnapshot = { ...pendingSnapshot, kind: "staged" };
  }

  failed(transfer: number): void {
    if (this.#pendingSnapshot.kind === "fetching" && this.#pendingSnapshot.transfer === transfer)
      this.#pendingSnapshot = NO_PENDING_SNAPSHOT;
  }

  /** Starts the installation once the reset of the log to the snapshot is durable. */
  persisted(): void {
    const pendingSnapshot = this.#pendingSnapshot;
    if (pendingSnapshot.kind !== "writing" || !this.#member.isDurable(pendingSnapshot.writeId)) return;
    const { transfer, snapshot } = pendingSnapshot;
    this.#pendingSnapshot = { kind: "installing", snapshot };
    this.#member.emit({ kind: "install-snapshot", transfer, index: snapshot.index });
  }

  /**
   * Records that the snapshot has replaced the state.
   *
   * @returns The configuration of the snapshot, which now takes effect.
   */
  installed(index: LogIndex): Configuration {
    const pendingSnapshot = this.#pendingSnapshot;
    invariant(
      pendingSnapshot.kind === "installing" && pendingSnapshot.snapshot.index === index,
      "only the snapshot at the start of the log is installed",
      { index },
    );
    this.#pendingSnapshot = NO_PENDING_SNAPSHOT;
    this.#applier.resume(index);
    this.#member.log.applied(index);
    this.#member.isStateIntact = true;
    this.#isRequested = false;
    return pendingSnapshot.snapshot.configuration;
  }

  get #isOwnStateUsable(): boolean {
    return this.#member.isStateIntact && !this.#isRequested;
  }

  /**
   * Restarts the log after the staged snapshot. If the missing entries have arrived as appends meanwhile, the
   * snapshot is discarded instead.
   */
  #install(transfer: number, snapshot: SnapshotHead): void {
    const { log } = this.#member;
    const isSnapshotObsolete = this.#isOwnStateUsable
      ? snapshot.index <= log.commit || log.contains(snapshot)
      : snapshot.index < log.compacted.index;
    // The snapshot may also be older than the state: since the offer, the member may have applied further
    // entries and then requested another snapshot.
    if (isSnapshotObsolete || snapshot.index < this.#applier.applied) {
      this.#pendingSnapshot = NO_PENDING_SNAPSHOT;
      this.#member.emit({ kind: "discard-snapshot", transfer });
      return;
    }
    // A log that contains the snapshot's last entry is kept, because later entries may already be
    // acknowledged.
    const restart = { snapshot, keepsEntries: log.contains(snapshot) };
    const writeId = this.#member.restartLog(restart);
    this.#applier.suspend();
    this.#member.isStateIntact = false;
    this.#pendingSnapshot = { kind: "writing", transfer, snapshot, writeId };
  }
}
