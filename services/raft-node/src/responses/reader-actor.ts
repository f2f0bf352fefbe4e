import type { Actor, ActorRef, Clock } from "@quorate/base";
import { hasOfferRequest } from "@quorate/protocol";
import type { MemberId } from "@quorate/raft";
import { isUnfinished, loadPosition, StateMachine, type StateView } from "@quorate/state-machine";
import { decodeReadRequest, ResponseEncoder } from "@quorate/wire";
import { ResultEncoder } from "./result-encoder";
import type { ResponseFailedReport, ApplierMessage, ApplierReport } from "../messages/applier-messages";
import { ReadExecutor, type ReadExecutorOptions } from "./read-executor";

export type ReaderMessage = Extract<ApplierMessage, { kind: "read" }>;
export type ReaderReport = Extract<ApplierReport, { kind: "read-answer" }>;

export interface ReaderOptions extends ReadExecutorOptions {
  readonly clusterId: bigint;
  readonly memberId: MemberId;
}

export interface ReaderDependencies {
  /** Calls `work` with the applied state. Returns `undefined` if the state is closed. */
  readonly read: <Result>(work: (view: StateView) => Result) => Result | undefined;
  readonly reports: ActorRef<ReaderReport>;
  readonly clock: Clock;
}

/**
 * The maximum number of attempts at a read. The reader thread retries a read if entries were applied while it
 * was reading. If all attempts fail that way, the applier is not stalled, and can answer the read itself.
 */
const ATTEMPTS_MAX = 3;
/** The reader's state machine has no cache, because it is created again for each read. */
const NO_CACHE_OPTIONS = { cacheBytesMax: 0, storedBytes: 0 };

/**
 * Runs in the reader thread, and answers reads while the applier is busy with a large entry. It reads the
 * state from before that entry. The applier receives every read too, so the reader may ignore a read that it
 * can't answer.
 */
export class ReaderActor implements Actor<ReaderMessage> {
  readonly #encoder: ResultEncoder;

  constructor(
    private readonly options: ReaderOptions,
    private readonly dependencies: ReaderDependencies,
  ) {
    this.#encoder = new ResultEncoder(new ResponseEncoder(options));
  }

  receive(message: ReaderMessage): void {
    // Skip transactions and lease lists: their work is unbounded, so they could keep the state open for too
    // long.
    const { reads, inParts } = decodeReadRequest(message.request);
    if (reads.some(({ kind }) => kind !== "slice" && kind !== "lease-access")) return;
    if (inParts === true) return; // only the applier sends responses in parts
    // Only the applier tracks which jobs of a work queue were offered to clients.
    if (reads.some(({ bytes }) => hasOfferRequest(bytes))) return;
    const readsLeases = reads.some(({ kind }) => kind === "lease-access");
    const report = this.dependencies.read((view) => this.#respond(view, message, readsLeases));
    if (report !== undefined) this.dependencies.reports.tell(report);
  }

  turnEnded(): void {}

  #respond(view: StateView, message: ReaderMessage, readsLeases: boolean): ReaderReport | undefined {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
      const stateMachine = new StateMachine(NO_CACHE_OPTIONS, { view });
      const { index } = stateMachine.position;
      if (index < message.minIndex) return undefined;
      // A large entry is applied in several steps. Leases can't be read between these steps, because they
      // have no history from which to read the earlier state.
      if (stateMachine.isUnfinished && readsLeases) return undefined;
      const reports: (ReaderReport | ResponseFailedReport)[] = [];
      const executor = new ReadExecutor(this.options, {
        state: { stateMachine },
        encoder: this.#encoder,
        reports: { tell: (report) => void reports.push(report) },
        clock: this.dependencies.clock,
      });
      executor.respond(message);
      executor.pause(); // Abandon a sorted range that needs several steps. The applier answers such a read.
      // The reader has no snapshot: it sees the newest version of each row. So its result is consistent only
      // if nothing was applied during the read. Check the flag for a partly applied entry first, and the
      // applied index second, because the write batch that clears the flag also advances the index.
      if (isUnfinished(view) !== stateMachine.isUnfinished || loadPosition(view).index !== index) continue;
      const [report] = reports;
      return report?.kind === "read-answer" ? report : undefined;
    }
    return undefined;
  }
}
