/**
 * The options that decide who may connect at a member's peer URLs.
 *
 * Anyone who can connect at a peer URL can read and change all keys. A member always has a peer URL, by
 * default `http://localhost:2380`, which every user of the machine can reach. So a member that is alone in
 * its cluster refuses all peer connections, until another member is added.
 *
 * This applies only in some configurations: see `locksPeerUrlsWhileAlone`. The reason is that a member that
 * has lost its data may wrongly think that it is alone. Only incoming connections from the other members can
 * correct that.
 */
import { peerUrlsWithoutCertificates, type PeerOptions } from "@quorate/broker";
import { isLocalUrl, socketPathOf } from "@quorate/options";
import { admitsLocalUsers, type NatsAccessSettings } from "./nats-access";

export interface PeerAccessSettings extends PeerOptions, NatsAccessSettings {
  /** Whether the operator gave `--listen-peer-urls`. */
  readonly namesPeerUrls: boolean;
  /**
   * `--auto-heal`. With it, new members add themselves by connecting at a peer URL, so the peer URLs must
   * stay open.
   */
  readonly autoHeal: boolean;
}

/**
 * Whether the member's broker refuses all peer connections while the member is the only one in its cluster.
 */
export function locksPeerUrlsWhileAlone(options: PeerAccessSettings): boolean {
  const isLocalAccessUnintended = !options.namesPeerUrls || !admitsLocalUsers(options);
  return isLocalAccessUnintended && !options.autoHeal && isOpenOnlyLocally(options);
}

/**
 * Returns a problem if `--auto-heal` or `--join` would leave the default peer port open to all local users.
 * Through that port they could bypass the client URLs' restrictions, including authentication that is turned
 * on later.
 */
export function checkPeerAccess(options: PeerAccessSettings): string[] {
  if (options.namesPeerUrls || !options.autoHeal || !isOpenOnlyLocally(options)) return [];
  return [
    `with --auto-heal or --join, every user of this machine could join at ${options.listenPeerUrls.join()}, and read all keys without a login. ` +
      "Give --listen-peer-urls, with https:// and --peer-trusted-ca-file or with unix://",
  ];
}

function isOpenOnlyLocally(options: PeerOptions): boolean {
  const unprotectedUrls = peerUrlsWithoutCertificates(options).filter(
    (url) => socketPathOf(url) === undefined,
  );
  return unprotectedUrls.length > 0 && options.listenPeerUrls.every(isLocalUrl);
}
