import { hexId } from "@quorate/base";
import { isSameCluster, type ClusterIdentity } from "@quorate/lineage";
import { tryDecode } from "@quorate/protocol";
import {
  LinkLayer,
  type BrokerLink,
  type Headers,
  type LinkMessage,
  type LinkReceiver,
  type DirectLinkProvider,
  type Subscription,
  combineDirectLinks,
} from "@quorate/transport";
import { decodeLeaderNotice } from "@quorate/wire";

/** The cluster that a service serves. Once it is set, it never changes. */
export interface ClusterScope {
  /** The chosen cluster, or `undefined` if none is chosen yet. */
  readonly clusterIdentity: ClusterIdentity | undefined;
  /** True until the cluster is chosen. The service then reaches no member and no watch stream. */
  readonly isChoosing?: boolean | undefined;
  /**
   * Called when the service receives a notice that its cluster has a leader. It may send writes from then on.
   */
  onLeaderSeen?(): void;
}

/**
 * The NATS header that names the sender's cluster: `<cluster id>[ <nonce>]`, in hexadecimal. The nonce
 * (`mark` in a lineage) tells clusters with the same id apart. A sender that knows no cluster yet omits the
 * header.
 */
const CLUSTER_HEADER = "Quorate-History";
const CLUSTER_HEADER_FORMAT = /^([0-9a-f]{1,16})(?: ([0-9a-f]{1,8}))?$/;
/**
 * The subjects whose messages carry the cluster header. Raft messages are left out, because their envelopes
 * already name the cluster. Messages for bootstrapping a cluster or claiming an id are left out, because
 * their senders may have no cluster yet.
 */
const SUBJECTS_WITH_HEADER = /^q\.[^.]+\.(?:node|watch|feed|snap|tokens|agent|ext)(?:\.|$)/;
/** The subjects on which a service sends nothing until it has chosen its cluster. */
const SUBJECTS_NEEDING_CLUSTER = /^q\.[^.]+\.(?:node|watch|ext)\./;
const LEADER_SUBJECT = /^q\.[^.]+\.leader$/;

/**
 * Isolates a service from other clusters of the same name, which have the same subjects and may have the same
 * member ids.
 *
 * @param isNode True for a raft-node. A raft-node warns about other clusters, so it receives their leader
 *   notices, and may request their members' status.
 * @param directLink Messages over a direct link need no cluster header, because only a message with the
 *   header can open a direct connection. So a put costs nothing extra.
 */
export function withinCluster(
  scope: ClusterScope,
  isNode: boolean,
  directLink?: DirectLinkProvider,
): DirectLinkProvider {
  return combineDirectLinks(directLink, { wrap: (link) => new ClusterLink(link, scope, isNode) });
}

export function identityText({ clusterId, mark }: ClusterIdentity): string {
  return mark === undefined ? hexId(clusterId) : `${hexId(clusterId)} ${mark.toString(16)}`;
}

/**
 * Adds the sender's cluster as a header to the messages between services, and drops the messages of other
 * clusters.
 */
class ClusterLink extends LinkLayer implements BrokerLink {
  #clusterHeader: Headers | undefined;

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
    if (this.scope.isChoosing === true && SUBJECTS_NEEDING_CLUSTER.test(subject)) return false;
    const header = this.#clusterHeaderFor(subject);
    return this.link.send(subject, payload, reply, header ? { ...headers, ...header } : headers, lasting);
  }

  override subscribe(subject: string, queue: string | undefined, receive: LinkReceiver): Subscription {
    if (SUBJECTS_WITH_HEADER.test(subject))
      return this.link.subscribe(subject, queue, (message) => this.#receiveIfOwnCluster(message, receive));
    if (this.isNode || !LEADER_SUBJECT.test(subject)) return this.link.subscribe(subject, queue, receive);
    return this.link.subscribe(subject, queue, (message) => {
      const { lineage, leader } = tryDecode(decodeLeaderNotice, message.payload) ?? {};
      // A message without a lineage, such as the empty request for leader notices, names no cluster. So it is
      // passed on.
      if (lineage === undefined) return receive(message);
      if (this.scope.isChoosing === true || !this.#acceptsCluster(lineage)) return;
      if (leader !== undefined) this.scope.onLeaderSeen?.();
      receive(message);
    });
  }

  #clusterHeaderFor(subject: string): Headers | undefined {
    const { clusterIdentity } = this.scope;
    if (clusterIdentity === undefined || !SUBJECTS_WITH_HEADER.test(subject)) return undefined;
    if (this.isNode && subject.endsWith(".status")) return undefined;
    return (this.#clusterHeader ??= { [CLUSTER_HEADER]: identityText(clusterIdentity) });
  }

  #receiveIfOwnCluster(message: LinkMessage, receive: LinkReceiver): void {
    if (message.headers?.[CLUSTER_HEADER] === undefined) return receive(message);
    const { [CLUSTER_HEADER]: senderCluster, ...otherHeaders } = message.headers;
    if (
      senderCluster !== this.#clusterHeader?.[CLUSTER_HEADER] &&
      !this.#acceptsCluster(parseIdentity(senderCluster))
    )
      return;
    // The cluster header is removed, because receivers treat any message with headers as traced.
    const headers = Object.keys(otherHeaders).length === 0 ? undefined : otherHeaders;
    const { subject, payload, reply } = message;
    receive({ subject, payload, reply, headers, noResponders: false });
  }

  #acceptsCluster(senderIdentity: ClusterIdentity | undefined): boolean {
    const { clusterIdentity } = this.scope;
    return (
      clusterIdentity === undefined ||
      (senderIdentity !== undefined && isSameCluster(clusterIdentity, senderIdentity))
    );
  }
}

function parseIdentity(headerValue = ""): ClusterIdentity | undefined {
  const [, clusterId, nonceHex] = CLUSTER_HEADER_FORMAT.exec(headerValue) ?? [];
  if (clusterId === undefined) return undefined;
  return {
    clusterId: BigInt(`0x${clusterId}`),
    mark: nonceHex === undefined ? undefined : parseInt(nonceHex, 16),
  };
}
