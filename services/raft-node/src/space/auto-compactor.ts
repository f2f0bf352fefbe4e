import type { ActorRef, Clock, Scheduler } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import { etcdserverpb } from "@quorate/protocol";
import type { Term } from "@quorate/raft";
import type { Logger } from "@quorate/telemetry";
import { decodeNodeResponse } from "@quorate/wire";
import {
  createCompactionSchedule,
  type ScheduledCompaction,
  type CompactionSchedule,
} from "./auto-compaction";
import { ownProposal, type NodeView, type RaftMessage } from "../messages/raft-messages";
import { Ticker } from "../messages/ticker";

export interface AutoCompactorDependencies {
  readonly schedule: CompactionSchedule;
  readonly raft: ActorRef<RaftMessage>;
  /** Returns the member's current Raft status and applied position. */
  readonly view: () => NodeView;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Compacts the store on a schedule while this member is the leader. It proposes a compaction through Raft, as
 * a client would.
 *
 * A refused or unanswered attempt is repeated at the next tick. Compacting twice to one revision is harmless,
 * so "already compacted" counts as success.
 */
export class AutoCompactor {
  constructor(private readonly dependencies: AutoCompactorDependencies) {}

  /** Proposes a compaction if one is due. */
  tick(): void {
    const { schedule, view, clock } = this.dependencies;
    const { raft, position } = view();
    const targetRevision = schedule.sample(position.revision, clock.now());
    if (targetRevision === undefined || raft.role !== "leader") return;
    if (targetRevision <= position.compactRevision) return schedule.succeeded(targetRevision, clock.now());
    this.#compact(targetRevision);
  }

  #compact(revision: Revision): void {
    const { raft, view, schedule, clock, logger } = this.dependencies;
    proposeCompaction(raft, view().raft.term, revision, (failure) => {
      if (failure === undefined) {
        schedule.succeeded(revision, clock.now());
        logger.info("compacted automatically", { revision });
      } else logger.warn("automatic compaction failed, and will be repeated", { revision, failure });
    });
  }
}

/**
 * Proposes a compaction up to `revision`.
 *
 * @param onOutcome Gets `undefined` if the store is compacted. Not called if the outcome is unknown.
 */
export function proposeCompaction(
  raft: ActorRef<RaftMessage>,
  term: Term,
  revision: Revision,
  onOutcome: (failure: string | undefined) => void,
): void {
  const encodedRequest = etcdserverpb.CompactionRequest.encode({ revision }).finish();
  raft.tell(
    ownProposal(term, [{ kind: "compact", bytes: encodedRequest }], (response) =>
      onOutcome(decodeFailureReason(response)),
    ),
  );
}

/**
 * Creates the ticker that drives automatic compaction. The current revision is sampled once now, and then
 * periodically after the ticker is started.
 */
export function createAutoCompactionTicker(
  setting: ScheduledCompaction,
  dependencies: Omit<AutoCompactorDependencies, "schedule"> & { readonly scheduler: Scheduler },
): Ticker {
  const { clock, scheduler } = dependencies;
  const schedule = createCompactionSchedule(setting, clock.now());
  const compactor = new AutoCompactor({ ...dependencies, schedule });
  const tick = (): void => compactor.tick();
  tick();
  return new Ticker({ intervalMs: schedule.everyMs }, { clock, scheduler, tick });
}

/**
 * Returns why a compaction has failed, or `undefined` if the store is compacted, by this leader or by a
 * client.
 */
function decodeFailureReason(encodedResponse: Uint8Array): string | undefined {
  const response = decodeNodeResponse(encodedResponse);
  if (response.kind === "refused") return response.refusal.reason;
  const [result] = response.results;
  if (result === undefined) return "no result";
  return result.ok || result.failure.code === "compacted" ? undefined : result.failure.code;
}
