import type { MemberId } from "../../routing/leader-view";
import type { MemberDirectory } from "../../routing/member-directory";
import { NODE_TIMEOUT_MS } from "../../routing/node-queries";
import { definiteFailure, toClientStatus, type RequestFailure } from "../../call/request-failure";
import type { StreamMethod } from "../../call/stream-method";
import { SnapshotStream, type SnapshotDependencies } from "./snapshot-stream";

export interface SnapshotApiOptions {
  /** The directory for temporary files. */
  readonly directory: string;
}

export interface SnapshotApiDependencies extends SnapshotDependencies {
  readonly directory: MemberDirectory;
}

/** The maximum number of snapshots that run at the same time. Each needs disk space for a temporary file. */
const CONCURRENT_SNAPSHOTS_MAX = 2;

/**
 * `Maintenance.Snapshot`: sends the store as an etcd database file, in messages of 32 KiB followed by a
 * SHA-256 digest.
 */
export class SnapshotApi {
  readonly #streams = new Set<SnapshotStream>();
  /**
   * Settles when all started snapshots have been converted to etcd's file format. Conversions run one at a
   * time: each takes about 40 MiB of memory, and two on one thread would finish no sooner.
   */
  #lastConversion: Promise<unknown> = Promise.resolve();

  constructor(
    private readonly options: SnapshotApiOptions,
    private readonly dependencies: SnapshotApiDependencies,
  ) {}

  readonly snapshot: StreamMethod = (context, sink) => {
    let stream: SnapshotStream | undefined;
    return {
      receive: () => {
        if (stream !== undefined) return;
        if (context.requireLeader && this.dependencies.tracker.isLeaderMissing)
          return sink.end(definiteFailure("no-leader"));
        if (this.#streams.size >= CONCURRENT_SNAPSHOTS_MAX)
          return sink.end(definiteFailure("too-many-requests"));
        const { directory } = this.options;
        const newStream = new SnapshotStream(
          { directory, candidates: this.#candidateMembers(), startAfter: this.#lastConversion },
          this.dependencies,
          sink,
        );
        this.#lastConversion = this.#lastConversion.then(() => newStream.converted);
        this.#streams.add(newStream);
        stream = newStream;
        newStream.start((outcome) => {
          this.#streams.delete(newStream);
          if (outcome !== "cancelled") this.#recordInTimeline(outcome, context.client?.address);
        });
      },
      endOfRequests: () => undefined,
      drained: () => stream?.drained(),
      cancel: () => stream?.cancel(),
    };
  };

  /** Ends all running snapshots. */
  close(): void {
    for (const stream of [...this.#streams]) stream.stop();
  }

  /**
   * Records a snapshot as a backup in the cluster's timeline (its list of notable events), because many
   * operators back up with `etcdctl snapshot save`.
   */
  #recordInTimeline(outcome: RequestFailure | "sent", client = "a client"): void {
    const { queries, directory, randomTransferId } = this.dependencies;
    const eventIdAndTime = { id: `snapshot/${randomTransferId()}`, time: Date.now() };
    const event =
      outcome === "sent"
        ? ({ ...eventIdAndTime, kind: "backup", text: `a snapshot was sent to ${client}` } as const)
        : ({
            ...eventIdAndTime,
            kind: "backup-failed",
            text: `a snapshot for ${client} failed: ${toClientStatus(outcome).message}`,
          } as const);
    for (const member of directory.all)
      queries.timeline(member, { told: [event] }, NODE_TIMEOUT_MS, () => undefined);
  }

  /**
   * Returns the members to take a snapshot from, in order of preference. If the gateway has a home member
   * (the member whose id it reports), that is the only one. Otherwise followers come first, then the busier
   * leader, then learners.
   */
  #candidateMembers(): readonly MemberId[] {
    const { homeMember } = this.dependencies.directory;
    if (homeMember !== undefined) return [homeMember];
    const { directory, tracker } = this.dependencies;
    const leader = tracker.leader?.member;
    const { voters, all } = directory;
    const followers = voters.filter((member) => member !== leader);
    return [...new Set([...followers, ...voters, ...all])];
  }
}
