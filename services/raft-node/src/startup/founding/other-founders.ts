import { hexId, type Clock } from "@quorate/base";
import type { AppliedPosition, Membership } from "@quorate/state-machine";
import { StorageIdentityError, type LogStart } from "@quorate/storage";
import type { Logger } from "@quorate/service";
import type { Transport } from "@quorate/transport";
import type { NodeStatus, Subjects } from "@quorate/wire";
import type { NodeOptions } from "../../options";
import { endOf } from "../../log/log-end";
import { awaitFounding } from "./await-founding";
import type { FoundingDecision } from "./decide-founding";
import type { CopyStatus, FounderAnswer } from "./founder-answer";
import { Founders } from "./founders";
import {
  readFoundingRecord,
  writeFoundingRecord,
  type Agreement,
  type FoundingRecord,
} from "./founding-record";
import { refusalText } from "./founding-texts";
import { LeaderlessWatch } from "./leaderless-watch";
import { judgeOthers, supersededText } from "./judge-others";

/** The data of a member at its start. */
export interface FoundData {
  readonly start: LogStart;
  readonly position: AppliedPosition;
  readonly membership: Membership;
}

type Options = Pick<
  NodeOptions,
  "name" | "memberId" | "cluster" | "clusterId" | "dataDir" | "initialCluster" | "initialClusterState"
>;

/**
 * Checks the other founders before this member sends its first message. A new member waits until all founders have
 * agreed to begin. A member with data makes sure that the others have not begun another cluster meanwhile.
 */
export class OtherFounders implements Disposable {
  readonly #founders: Founders;
  readonly #record: FoundingRecord | undefined;
  #agreement: Agreement | undefined;
  #hasBegun: boolean;
  #watch: LeaderlessWatch | undefined;

  /** From now on it answers the other founders. */
  constructor(
    private readonly options: Options,
    private readonly found: FoundData,
    private readonly dependencies: {
      readonly transport: Transport;
      readonly subjects: Subjects;
      readonly clock: Clock;
      readonly logger: Logger;
      /** `undefined` until the member runs. */
      readonly status: () => NodeStatus | undefined;
      /** The others have begun another cluster without this member's data: the process must end. */
      readonly superseded: (why: string) => void;
    },
  ) {
    this.#record = readFoundingRecord(options.dataDir);
    this.#agreement = this.#record?.agreement;
    const { start } = found;
    // An earlier build may have run this member since the record was written. It does not know the file.
    const isUnused = start.hardState.term === 0 && endOf(start).at.index === 0;
    this.#hasBegun = this.#record?.hasBegun !== false || !isUnused;
    this.#founders = new Founders(
      { self: options.memberId, others: () => this.#others(), answer: () => this.#answer() },
      dependencies,
    );
  }

  /**
   * Resolves once this member may vote. A restarted member with data does not wait for missing founders.
   *
   * @throws {StorageIdentityError} It must not take part. Nothing was changed.
   */
  async admit(): Promise<void> {
    const { dataDir, initialClusterState } = this.options;
    if (this.#hasBegun) {
      const why = supersededText(this.#own(), judgeOthers(this.#own(), await this.#founders.ask()));
      if (why !== undefined) throw new StorageIdentityError(`Cannot start from ${dataDir}: ${why}`);
    } else {
      const { directoryId } = this.#record!;
      // A member that joins has no vote until the cluster gives it one.
      if (initialClusterState !== "join") this.#agreement ??= await this.#agreed(directoryId);
      writeFoundingRecord(dataDir, { directoryId, agreement: this.#agreement, hasBegun: true });
      this.#hasBegun = true;
      void this.#founders.ask(); // tells them that this member has begun, so that their pause ends
    }
    const { clock, logger, status, superseded } = this.dependencies;
    this.#watch = new LeaderlessWatch(
      { own: () => this.#own() },
      { founders: this.#founders, clock, logger, status, superseded },
    );
  }

  [Symbol.dispose](): void {
    this.#watch?.[Symbol.dispose]();
    this.#founders[Symbol.dispose]();
  }

  #agreed(directoryId: string): Promise<Agreement> {
    const { memberId: self, clusterId } = this.options;
    const { clock, logger } = this.dependencies;
    return awaitFounding<Agreement>(
      {
        situation: { self, directoryId, without: [], clusterIdOf: () => clusterId },
        settle: (decision) => this.#settle(decision),
        remedyFor: (missing) =>
          `Start ${missing.join(", ")}. To begin without it, leave it out of every founder's --initial-cluster, and add it to the running cluster later`,
      },
      { clock, logger, founders: this.#founders },
    );
  }

  #settle(decision: FoundingDecision): Agreement | undefined {
    if (decision.kind === "begin") return decision.agreement;
    if (decision.kind === "wait" || !decision.copies.some(({ copy }) => copy?.hasLeader)) return undefined;
    throw new StorageIdentityError(refusalText(this.options, decision));
  }

  #answer(): FounderAnswer {
    if (this.#hasBegun || this.#agreement !== undefined)
      return { kind: "begun", agreement: this.#agreement, copy: this.#copy() };
    return { kind: "empty", directoryId: this.#record!.directoryId, without: [] };
  }

  #own() {
    const { memberId: self, name, cluster, clusterId } = this.options;
    return { self, name, cluster, clusterId, agreement: this.#agreement, copy: this.#copy() };
  }

  #copy(): CopyStatus {
    const status = this.dependencies.status();
    const { start, position } = this.found;
    const { revision, lastIndex, appliedIndex } = status ?? {
      revision: position.revision,
      lastIndex: endOf(start).at.index,
      appliedIndex: position.index,
    };
    const hasLeader = status?.leader !== undefined;
    return { clusterId: hexId(this.options.clusterId), revision, lastIndex, appliedIndex, hasLeader };
  }

  /** The other voters, as far as this member knows them. */
  #others(): { readonly id: bigint; readonly name: string }[] {
    const { memberId, initialCluster, initialClusterState } = this.options;
    const { membership } = this.found;
    const running = this.dependencies.status()?.members.filter(({ learner }) => !learner);
    const founders = initialClusterState === "join" ? [] : initialCluster;
    const voters = running ?? (membership.founded ? votersOf(membership) : founders);
    return voters
      .filter(({ id }) => id !== memberId)
      .map(({ id, name }) => ({ id, name: name === "" ? hexId(id) : name }));
  }
}

function votersOf({ members, configuration }: Membership) {
  return members.filter(({ id }) => configuration.incoming.includes(id));
}
