import type { ActorRef } from "@quorate/base";
import type { Configuration, MemberId } from "@quorate/raft";
import type { Membership } from "@quorate/state-machine";
import type { Logger } from "@quorate/service";
import type { Transport } from "@quorate/transport";
import type { NodeMember, Subjects } from "@quorate/wire";
import type { NodeView, RaftMessage } from "../messages/raft-messages";
import { AttributePublisher } from "./attribute-publisher";
import { ClusterVersionRaise } from "./cluster-version-raise";
import { Retirement } from "./retirement";

export interface MembershipTasksOptions {
  readonly memberId: MemberId;
  readonly self: NodeMember;
  /** The highest cluster version that this member can apply. */
  readonly clusterVersionMax: number;
}

export interface MembershipTasksDependencies {
  readonly raft: ActorRef<RaftMessage>;
  readonly peers: {
    askRemoved(member: MemberId): void;
    clusterVersionMaxOf(member: MemberId): number | undefined;
  };
  readonly view: () => NodeView;
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly logger: Logger;
  /** As of the applied state. */
  readonly membership: Membership;
  /** This member was removed, and no election needs its vote: the process must end. Called once at most. */
  readonly retire: (why: string) => void;
}

/**
 * The duties of a member towards its cluster. It publishes its attributes, raises the cluster version while it leads,
 * and ends after its removal.
 */
export class MembershipTasks {
  readonly #retirement: Retirement;
  readonly #attributes: AttributePublisher;
  readonly #versionRaise: ClusterVersionRaise;
  #clusterVersion: number;

  constructor(
    private readonly options: MembershipTasksOptions,
    private readonly dependencies: MembershipTasksDependencies,
  ) {
    const { transport, subjects, raft, peers, view, membership, retire } = dependencies;
    this.#clusterVersion = membership.clusterVersion;
    this.#retirement = new Retirement(options, { ask: (member) => peers.askRemoved(member), retire });
    this.#attributes = new AttributePublisher(options, {
      transport,
      subjects,
      leader: () => view().raft.leader,
    });
    this.#versionRaise = new ClusterVersionRaise(options, {
      raft,
      status: () => view().raft,
      heard: (member) => peers.clusterVersionMaxOf(member),
      membership,
    });
  }

  /** The cluster version of the applied state. */
  get clusterVersion(): number {
    return this.#clusterVersion;
  }

  /** `by` has applied the removal of this member. */
  toldRemoved(by: MemberId): void {
    this.#retirement.told(by);
  }

  applied(membership: Membership): void {
    const { clusterVersion: version } = membership;
    if (version !== this.#clusterVersion) this.dependencies.logger.info("cluster version", { version });
    this.#clusterVersion = version;
    this.#versionRaise.applied(membership);
    this.#attributes.applied(membership);
  }

  configurationApplied(configuration: Configuration, removed: readonly MemberId[]): void {
    this.#retirement.configurationApplied(configuration, removed.includes(this.options.memberId));
  }

  /**
   * Called at each tick of Raft, because both tasks are urgent. A new cluster at the first version has no users and stores large values
   * twice. Until its attributes are in the log, this member counts as one that has never run.
   */
  raftTicked(): void {
    this.#versionRaise.tick();
    this.#attributes.tick();
  }

  tick(): void {
    this.#retirement.tick();
  }
}
