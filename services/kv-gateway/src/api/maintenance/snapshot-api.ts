import type { MemberId } from "../../routing/leader-view";
import type { MemberDirectory } from "../../routing/member-directory";
import { NODE_ANSWER_MS } from "../../routing/node-queries";
import { definite, statusOf, type RequestFailure } from "../../call/request-failure";
import type { StreamMethod } from "../../call/stream-method";
import { SnapshotStream, type SnapshotDependencies } from "./snapshot-stream";

export interface SnapshotApiOptions {
  /** The directory for temporary files. */
  readonly directory: string;
}

export interface SnapshotApiDependencies extends SnapshotDependencies {
  readonly directory: MemberDirectory;
}

/** Snapshots that may run at once. Each takes disk space. */
const SNAPSHOTS_MAX = 2;

/** `Maintenance.Snapshot`: sends the store as an etcd database file, in messages of 32 KiB followed by a SHA-256 digest. */
export class SnapshotApi {
  readonly #streams = new Set<SnapshotStream>();
  /** Settles when no snapshot is being converted. A conversion takes about 40 MiB, and two at once on one thread would end no sooner. */
  #converted: Promise<unknown> = Promise.resolve();

  constructor(
    private readonly options: SnapshotApiOptions,
    private readonly dependencies: SnapshotApiDependencies,
  ) {}

  readonly snapshot: StreamMethod = (context, sink) => {
    let stream: SnapshotStream | undefined;
    return {
      receive: () => {
        if (stream !== undefined) return;
        if (context.requireLeader && this.dependencies.tracker.isLeaderless)
          return sink.end(definite("no-leader"));
        if (this.#streams.size >= SNAPSHOTS_MAX) return sink.end(definite("too-many-requests"));
        const { directory } = this.options;
        const started = new SnapshotStream(
          { directory, candidates: this.#candidates(), turn: this.#converted },
          this.dependencies,
          sink,
        );
        this.#converted = this.#converted.then(() => started.converted);
        this.#streams.add(started);
        stream = started;
        started.start((outcome) => {
          this.#streams.delete(started);
          if (outcome !== "cancelled") this.#tell(outcome, context.client?.address);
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

  /** Many operators back up with `etcdctl snapshot save`, so the timeline shows it. */
  #tell(outcome: RequestFailure | "sent", client = "a client"): void {
    const { queries, directory, drawTransfer } = this.dependencies;
    const what = { id: `snapshot/${drawTransfer()}`, time: Date.now() };
    const event =
      outcome === "sent"
        ? ({ ...what, kind: "backup", text: `a snapshot was sent to ${client}` } as const)
        : ({
            ...what,
            kind: "backup-failed",
            text: `a snapshot for ${client} failed: ${statusOf(outcome).message}`,
          } as const);
    for (const member of directory.all)
      queries.timeline(member, { told: [event] }, NODE_ANSWER_MS, () => undefined);
  }

  /** Returns only the home member, or all members: followers first, then the busier leader, then learners. */
  #candidates(): readonly MemberId[] {
    const { homeMember } = this.dependencies.directory;
    if (homeMember !== undefined) return [homeMember];
    const { directory, tracker } = this.dependencies;
    const leader = tracker.leader?.member;
    const { voters, all } = directory;
    const followers = voters.filter((member) => member !== leader);
    return [...new Set([...followers, ...voters, ...all])];
  }
}
