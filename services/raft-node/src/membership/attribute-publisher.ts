import type { MemberId } from "@quorate/raft";
import { isPublished, type Membership, type MembershipChange } from "@quorate/state-machine";
import type { Transport } from "@quorate/transport";
import { encodeMembershipChangeRequest, type NodeMember, type Subjects } from "@quorate/wire";

type PublishChange = Extract<MembershipChange, { kind: "publish" }>;

/** How long the leader may take to answer, in milliseconds. A repeated request does no harm. */
const RESPONSE_TIMEOUT_MS = 2000;

/**
 * Gets the attributes of this member into the log after a start: its name, its client URLs and the cluster
 * version that it can apply. Until then other members list it as not started. It repeats its request to the
 * leader until the applied state holds the attributes.
 */
export class AttributePublisher {
  #isDue = false;
  /** The leaders whose responses are awaited. A dead one must not delay the request to its successor. */
  readonly #awaitedLeaders = new Set<MemberId>();

  constructor(
    private readonly options: {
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
    this.#isDue = isMember && !isPublished(this.#publication, membership);
    // The leader accepts one change at a time. It may accept this one now that another was applied.
    this.tick();
  }

  tick(): void {
    const { transport, subjects } = this.dependencies;
    const leader = this.#isDue ? this.dependencies.leader() : undefined;
    if (leader === undefined || this.#awaitedLeaders.has(leader)) return;
    const change = this.#publication;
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

  get #publication(): PublishChange {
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
