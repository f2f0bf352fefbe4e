/**
 * Anyone who can connect at a peer URL can read and change all keys. A member always has one, by default
 * `http://localhost:2380`, which every user of the machine reaches. So a member that is alone in its cluster
 * refuses all peers there, until it has another member.
 *
 * Not every lone member does that. One that has lost its data may wrongly think that it is alone, and only
 * incoming connections from the others can correct that.
 */
import { peerUrlsWithoutCertificates, type PeerOptions } from "@quorate/broker";
import { isLocalUrl, socketPathOf } from "@quorate/options";
import { admitsLocalUsers, type NatsAccessSettings } from "./nats-access";

export interface PeerAccessSettings extends PeerOptions, NatsAccessSettings {
  /** `--listen-peer-urls` was given. */
  readonly namesPeerUrls: boolean;
  /** New members add themselves at a peer URL. */
  readonly autoHeal: boolean;
}

export function locksPeerUrlsWhileAlone(options: PeerAccessSettings): boolean {
  const isUnwanted = !options.namesPeerUrls || !admitsLocalUsers(options);
  return isUnwanted && !options.autoHeal && isOpenOnlyLocally(options);
}

/**
 * Returns a problem if the flags would open the default peer port to local users whom the client URLs refuse,
 * or may refuse once authentication is on.
 */
export function checkPeerAccess(options: PeerAccessSettings): string[] {
  if (options.namesPeerUrls || !options.autoHeal || !isOpenOnlyLocally(options)) return [];
  return [
    `with --auto-heal or --join, every user of this machine could join at ${options.listenPeerUrls.join()}, and read all keys without a login. ` +
      "Give --listen-peer-urls, with https:// and --peer-trusted-ca-file or with unix://",
  ];
}

function isOpenOnlyLocally(options: PeerOptions): boolean {
  const open = peerUrlsWithoutCertificates(options).filter((url) => socketPathOf(url) === undefined);
  return open.length > 0 && options.listenPeerUrls.every(isLocalUrl);
}
