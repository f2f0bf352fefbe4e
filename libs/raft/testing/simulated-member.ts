import { assertNever, Deque, invariant, type Prng } from "@quorate/base";
import { crcChainHash } from "../src/chain-hash";
import type { RaftEffect } from "../src/effect";
import type { RaftInput } from "../src/input";
import type { RaftOptions } from "../src/options";
import { Raft } from "../src/raft";
import type { Configuration, Entry, LogIndex, MemberId, Term } from "../src/types";
import { type PersistEffect, SimulatedDisk } from "./simulated-disk";

export interface SimulatedMemberOptions extends RaftOptions {
  readonly configuration: Configuration;
  /** The number of newest entries to load at a start. */
  readonly tailMax: number;
}

export interface SimulatedMemberDependencies {
  readonly prng: Prng;
  /** Called with each effect when the core emits it. */
  readonly observe: (effect: RaftEffect) => void;
}

type SnapshotEffect = Extract<
  RaftEffect,
  { kind: "compact" | "open-snapshot" | "fetch-snapshot" | "install-snapshot" }
>;

/**
 * The core with a shell that the test controls: writes, applies and fetches wait until the test completes
 * them. A crash loses those that are not completed.
 */
export class SimulatedMember {
  readonly id: MemberId;
  readonly disk: SimulatedDisk;
  readonly writes = new Deque<PersistEffect>();
  readonly applies = new Deque<readonly Entry[]>();
  readonly fetches = new Deque<Extract<RaftEffect, { kind: "fetch" }>>();
  /** Snapshot and compaction effects that are not performed yet, in order. */
  readonly snapshotWork = new Deque<SnapshotEffect>();
  /** The open views of the state: their transfer numbers, by receiver. */
  readonly #views = new Map<MemberId, number>();
  readonly #options: SimulatedMemberOptions;
  readonly #dependencies: SimulatedMemberDependencies;
  #raft: Raft | undefined;
  /** The first entry that the state machine can't apply. A restart doesn't fix that, but a snapshot does. */
  #failsFrom = Infinity;
  /**
   * While the member is blocked: the number of configuration entries that it has read beyond its applied
   * index.
   */
  #changesRead: number | undefined;

  constructor(options: SimulatedMemberOptions, dependencies: SimulatedMemberDependencies) {
    this.id = options.memberId;
    this.disk = new SimulatedDisk(options.configuration);
    this.#options = options;
    this.#dependencies = dependencies;
  }

  get running(): boolean {
    return this.#raft !== undefined;
  }

  get raft(): Raft {
    invariant(this.#raft !== undefined, "the member runs", { id: this.id });
    return this.#raft;
  }

  /** True if the member waits at an entry that it can't apply. */
  get isBlocked(): boolean {
    return this.#changesRead !== undefined;
  }

  /** Makes the state machine apply nothing beyond what it has now, until `unblock`. */
  failNextEntry(): void {
    this.#failsFrom = Math.min(this.#failsFrom, this.disk.applied + 1);
  }

  unblock(): void {
    this.#failsFrom = Infinity;
    if (!this.isBlocked) return;
    this.#changesRead = undefined;
    this.applies.drain();
    this.step({ kind: "apply-resumed" });
  }

  start(): void {
    this.disk.incarnation += 1;
    const dependencies = { prng: this.#dependencies.prng, chainHash: crcChainHash };
    this.#raft = new Raft(this.#options, this.disk.start(this.#options.tailMax), dependencies);
    this.runEffects();
  }

  /** @param applied The applied index that the state machine has after the restart. */
  crash(applied: LogIndex = this.disk.applied): void {
    this.#raft = undefined;
    this.#changesRead = undefined;
    this.writes.drain();
    this.applies.drain();
    this.fetches.drain();
    this.snapshotWork.drain();
    this.#views.clear();
    this.disk.crash(applied);
  }

  /**
   * Lets the disk complete some outstanding work without telling the core. The member must crash right after.
   *
   * @returns False if there was nothing to complete.
   */
  completeUnreported(counts: { readonly writes: number; readonly applies: number }): boolean {
    const writes = this.writes.drain();
    const applies = this.applies.drain();
    for (const write of writes.slice(0, counts.writes)) this.disk.write(write);
    for (const entries of applies.slice(0, counts.applies))
      if (entries[0]!.index > this.disk.applied) this.disk.apply(this.#applicable(entries));
    const work = this.snapshotWork.peek();
    if (work?.kind === "compact" && counts.applies > 0) this.disk.compact(work.upTo, work.configuration);
    return writes.length + applies.length > 0;
  }

  /** Steps all `inputs` in one turn. */
  step(...inputs: readonly RaftInput[]): void {
    for (const input of inputs) this.raft.step(input);
    this.runEffects();
  }

  runEffects(): void {
    for (const effect of this.raft.takeEffects()) {
      this.#dependencies.observe(effect);
      if (effect.kind === "persist") this.writes.push(effect);
      else if (effect.kind === "apply") this.applies.push(effect.entries);
      else if (effect.kind === "fetch") this.fetches.push(effect);
      else if (effect.kind === "discard-snapshot") this.disk.staged = undefined;
      else if (effect.kind === "close-snapshot") this.#views.delete(effect.to);
      else if (
        effect.kind === "compact" ||
        effect.kind === "open-snapshot" ||
        effect.kind === "fetch-snapshot" ||
        effect.kind === "install-snapshot"
      ) {
        this.snapshotWork.push(effect);
      }
    }
  }

  /** True if effects are waiting to be completed. */
  get hasWork(): boolean {
    return [this.writes, this.applies, this.fetches, this.snapshotWork].some(({ size }) => size > 0);
  }

  /**
   * Completes the oldest outstanding write.
   *
   * @returns False if there is none.
   */
  completeWrite(): boolean {
    const write = this.writes.shift();
    if (write === undefined) return false;
    this.disk.write(write);
    this.step({ kind: "persisted", id: write.id });
    return true;
  }

  /**
   * Applies the oldest outstanding batch.
   *
   * @returns False if there is none.
   */
  completeApply(): boolean {
    const entries = this.applies.shift();
    if (entries === undefined) return false;
    if (entries[0]!.index <= this.disk.applied) return true; // a newer snapshot has already replaced it
    const applicable = this.#applicable(entries);
    const failing = entries.slice(applicable.length);
    this.step(
      ...(applicable.length > 0 ? [this.#apply(applicable)] : []),
      ...(failing.length > 0 ? [this.#readAhead(failing)] : []),
    );
    return true;
  }

  /**
   * Completes the oldest outstanding fetch.
   *
   * @returns False if there is none.
   */
  completeFetch(): boolean {
    const fetch = this.fetches.shift();
    if (fetch === undefined) return false;
    const entries = this.disk.read(fetch.from, fetch.to, fetch.bytesMax);
    this.step({ kind: "fetched", from: fetch.from, entries });
    return true;
  }

  /** Makes the applied state durable, so no crash can undo it. */
  syncState(): void {
    this.step({ kind: "applied-durably", index: this.disk.applied });
  }

  /**
   * Performs the next snapshot effect: removes a part of the log, opens a view, fetches a snapshot or
   * installs it. `succeeds` tells whether a fetch gets the complete snapshot.
   *
   * @returns False if there was none.
   */
  completeSnapshotWork(succeeds = true): boolean {
    const work = this.snapshotWork.shift();
    if (work === undefined) return false;
    switch (work.kind) {
      case "compact": {
        this.disk.compact(work.upTo, work.configuration);
        const { term, index, chain } = this.disk.compacted;
        this.step({ kind: "compacted", at: { term, index }, chain });
        return true;
      }
      case "open-snapshot": {
        const { to, transfer } = work;
        const { applied: index, configuration } = this.disk;
        this.#views.set(to, transfer);
        const view = { index, term: this.#termOfApplied(), configuration };
        this.step({ kind: "snapshot-opened", to, transfer, at: view });
        return true;
      }
      case "fetch-snapshot": {
        const { transfer, snapshot } = work;
        if (succeeds) this.disk.staged = snapshot.index;
        this.step({ kind: succeeds ? "snapshot-staged" : "snapshot-failed", transfer });
        return true;
      }
      case "install-snapshot":
        this.disk.install();
        this.applies.drain();
        this.#failsFrom = Infinity;
        this.#changesRead = undefined;
        this.step({ kind: "snapshot-installed", index: work.index });
        return true;
      default:
        return assertNever(work);
    }
  }

  /** Closes all views, as a shell does with views that nobody reads. */
  closeAllViews(): void {
    const views = [...this.#views];
    this.#views.clear();
    this.step(...views.map(([to, transfer]) => ({ kind: "snapshot-closed", to, transfer }) as const));
  }

  #applicable(entries: readonly Entry[]): readonly Entry[] {
    return entries.filter(({ index }) => index < this.#failsFrom);
  }

  #apply(entries: readonly Entry[]): RaftInput {
    this.disk.apply(entries);
    const { applied: index, configuration } = this.disk;
    return { kind: "applied", index, ...(entries.some(isChange) && { configuration }) };
  }

  #readAhead(entries: readonly Entry[]): RaftInput {
    this.#changesRead = (this.#changesRead ?? 0) + entries.filter(isChange).length;
    return { kind: "apply-paused", readUpTo: entries.at(-1)!.index, changes: this.#changesRead };
  }

  #termOfApplied(): Term {
    const { applied, compacted, entries } = this.disk;
    return applied === compacted.index ? compacted.term : entries[applied - compacted.index - 1]!.term;
  }
}

function isChange({ type }: Entry): boolean {
  return type === "configuration";
}
