import type { MemberId } from "@quorate/raft";
import { isPublished, type Membership, type MembershipChange } from "@quorate/state-machine";
import type { Transport } from "@quorate/transport";
import { encodeMembershipChangeRequest, type NodeMember, type Subjects } from "@quorate/wire";

type PublishChange = Extract<MembershipChange, { kind: "publish" }>;

/** How long the leader may take to answer, in milliseconds. A repeated request does no harm. */
const RESPONSE_TIMEOUT_MS = 2000;

/**
 * Publishes this member's attributes through the Raft log after a start: its name, its client URLs and the
 * highest cluster version that it can apply. Until then, other members list this member as not started. The
 * request to the leader is repeated until the applied state holds the attributes.
 */
export class AttributePublisher {
  #needsPublishing = false;
  /**
   * The leaders that have not answered a publish request yet. This is a set and not a single flag, so that an
   * unanswered request to a dead leader doesn't delay the request to the next leader.
   */
  readonly #awaitedLeaders = new Set<MemberId>();

  constructor(
    private readonly options: {
      /** This member's entry for the member list. */
      readonly self: NodeMember;
      readonly clusterVersionMax: number;
      readonly placement?: Pick<PublishChange, "site" | "isStandby"> | undefined;
    },
    private readonly dependencies: {
      readonly transport: Transport;
      readonly subjects: Subjects;
      readonly leader: () => MemberId | undefined;
    },
  ) {}

  applied(membership: Membership): void {
    const { self } = this.options;
    const isMember = membership.members.some(({ id }) => id === self.id);
    this.#needsPublishing = isMember && !isPublished(this.#publishChange, membership);
    // The leader accepts one membership change at a time, so it may have refused the last request. A change
    // was just applied, so try again now.
    this.tick();
  }

  tick(): void {
    const { transport, subjects } = this.dependencies;
    const leader = this.#needsPublishing ? this.dependencies.leader() : undefined;
    if (leader === undefined || this.#awaitedLeaders.has(leader)) return;
    const change = this.#publishChange;
    const payload = encodeMembershipChangeRequest({
      operation: { kind: "change", request: { changeId: 0n, change } },
      skipHealthCheck: false,
    });
    this.#awaitedLeaders.add(leader);
    transport.request(
      subjects.node(leader, "membership"),
      payload,
      { timeoutMs: RESPONSE_TIMEOUT_MS },
      () => {
        this.#awaitedLeaders.delete(leader);
      },
    );
  }

  get #publishChange(): PublishChange {
    const { self, clusterVersionMax, placement } = this.options;
    const { id, name, clientUrls } = self;
    return {
      kind: "publish",
      id,
      name,
      clientUrls,
      clusterVersionMax,
      site: placement?.site,
      isStandby: placement?.isStandby,
    };
  }
}
