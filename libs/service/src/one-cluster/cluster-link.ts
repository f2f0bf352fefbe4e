import { hexId } from "@quorate/base";
import { isSameCluster, type ClusterIdentity } from "@quorate/lineage";
import { tryDecode } from "@quorate/protocol";
import {
  LinkLayer,
  type BrokerLink,
  type Headers,
  type LinkMessage,
  type LinkReceiver,
  type ShortWay,
  type Subscription,
  shortWays,
} from "@quorate/transport";
import { decodeLeaderNotice } from "@quorate/wire";

/** The cluster that a service serves. Once it is set, it never changes. */
export interface ClusterScope {
  /** `undefined`: it isn't chosen yet. */
  readonly clusterIdentity: ClusterIdentity | undefined;
  /** True until the cluster is chosen. The service then reaches no member and no watch stream. */
  readonly isChoosing?: boolean | undefined;
  /** Called when the service hears of a leader of its cluster, to which it may then send writes. */
  heardLeader?(): void;
}

/** The header with the sender's cluster: `<cluster id>[ <mark>]`, in hexadecimal. A sender that knows no cluster yet sends none. */
const STAMP = "Quorate-History";
const STAMP_FORM = /^([0-9a-f]{1,16})(?: ([0-9a-f]{1,8}))?$/;
/** Raft's envelopes name their cluster themselves. Members that found a cluster or claim an id may have none yet. */
const STAMPED = /^q\.[^.]+\.(?:node|watch|feed|snap|tokens|agent|ext)(?:\.|$)/;
const NEEDS_CLUSTER = /^q\.[^.]+\.(?:node|watch|ext)\./;
const LEADER = /^q\.[^.]+\.leader$/;

/**
 * Keeps a service apart from another cluster of the same name, which has the same subjects and may have the same member ids.
 *
 * @param isNode A raft-node reports other clusters. So it hears their leader notices, and may ask for their members' status.
 * @param shortWay Its messages need no stamp, so a put costs no more: only a stamped message can open a direct connection.
 */
export function withinCluster(scope: ClusterScope, isNode: boolean, shortWay?: ShortWay): ShortWay {
  return shortWays(shortWay, { join: (link) => new ClusterLink(link, scope, isNode) });
}

export function identityText({ clusterId, mark }: ClusterIdentity): string {
  return mark === undefined ? hexId(clusterId) : `${hexId(clusterId)} ${mark.toString(16)}`;
}

/** Stamps the messages between services with the sender's cluster, and drops those of another cluster. */
class ClusterLink extends LinkLayer implements BrokerLink {
  #stamp: Headers | undefined;

  constructor(
    link: BrokerLink,
    private readonly scope: ClusterScope,
    private readonly isNode: boolean,
  ) {
    super(link);
  }

  get localAddress(): string | undefined {
    return this.link.localAddress;
  }

  get isEncrypted(): boolean {
    return this.link.isEncrypted === true;
  }

  send(
    subject: string,
    payload: Uint8Array,
    reply: string | undefined,
    headers: Headers | undefined,
    lasting?: boolean,
  ): boolean {
    if (this.scope.isChoosing === true && NEEDS_CLUSTER.test(subject)) return false;
    const stamp = this.#stampFor(subject);
    return this.link.send(subject, payload, reply, stamp ? { ...headers, ...stamp } : headers, lasting);
  }

  override subscribe(subject: string, queue: string | undefined, receive: LinkReceiver): Subscription {
    if (STAMPED.test(subject))
      return this.link.subscribe(subject, queue, (message) => this.#receiveStamped(message, receive));
    if (this.isNode || !LEADER.test(subject)) return this.link.subscribe(subject, queue, receive);
    return this.link.subscribe(subject, queue, (message) => {
      const { lineage, leader } = tryDecode(decodeLeaderNotice, message.payload) ?? {};
      // An empty message asks for notices, and names no cluster.
      if (lineage === undefined) return receive(message);
      if (this.scope.isChoosing === true || !this.#accepts(lineage)) return;
      if (leader !== undefined) this.scope.heardLeader?.();
      receive(message);
    });
  }

  #stampFor(subject: string): Headers | undefined {
    const { clusterIdentity } = this.scope;
    if (clusterIdentity === undefined || !STAMPED.test(subject)) return undefined;
    if (this.isNode && subject.endsWith(".status")) return undefined;
    return (this.#stamp ??= { [STAMP]: identityText(clusterIdentity) });
  }

  #receiveStamped(message: LinkMessage, receive: LinkReceiver): void {
    if (message.headers?.[STAMP] === undefined) return receive(message);
    const { [STAMP]: stamp, ...others } = message.headers;
    if (stamp !== this.#stamp?.[STAMP] && !this.#accepts(identityOf(stamp))) return;
    // Receivers take a message with headers for a traced one, so they don't get the stamp.
    const headers = Object.keys(others).length === 0 ? undefined : others;
    const { subject, payload, reply } = message;
    receive({ subject, payload, reply, headers, noResponders: false });
  }

  #accepts(other: ClusterIdentity | undefined): boolean {
    const { clusterIdentity } = this.scope;
    return clusterIdentity === undefined || (other !== undefined && isSameCluster(clusterIdentity, other));
  }
}

function identityOf(stamp = ""): ClusterIdentity | undefined {
  const [, clusterId, mark] = STAMP_FORM.exec(stamp) ?? [];
  if (clusterId === undefined) return undefined;
  return { clusterId: BigInt(`0x${clusterId}`), mark: mark === undefined ? undefined : parseInt(mark, 16) };
}
