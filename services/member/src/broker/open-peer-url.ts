import { setAlignedInterval, type Clock } from "@quorate/base";
import type { Logger } from "@quorate/telemetry";
import { admitsLocalUsers } from "../options/nats-access";
import { locksPeerUrlsWhileAlone, type PeerAccessSettings } from "../options/peer-access";

export interface OpenPeerUrlDependencies {
  /** Whether this member has its own broker, and that broker accepts peers. */
  readonly acceptsPeers: () => boolean;
  readonly isAuthEnabled: () => boolean;
  readonly clock: Clock;
  readonly logger: Pick<Logger, "warn">;
}

const CHECK_INTERVAL_MS = 1000;

/**
 * Logs one warning once the default peer URL is unlocked while clients need a login. Local users can then
 * bypass that login at a port that no flag names. Either condition can begin at any time: the first with
 * `member add`, and the second with `auth enable`.
 */
export function warnOfOpenPeerUrl(
  options: PeerAccessSettings,
  { acceptsPeers, isAuthEnabled, clock, logger }: OpenPeerUrlDependencies,
): Disposable | undefined {
  if (options.namesPeerUrls || !locksPeerUrlsWhileAlone(options)) return undefined;
  const timer = setAlignedInterval(clock, CHECK_INTERVAL_MS, () => {
    if (!acceptsPeers() || (admitsLocalUsers(options) && !isAuthEnabled())) return;
    timer.cancel();
    logger.warn(
      "INSECURE: the default peer URL is unlocked for other members, so every user of this machine can act as a member without a login",
      {
        urls: options.listenPeerUrls,
        remedy: "give --listen-peer-urls, with https:// and --peer-trusted-ca-file or with unix://",
      },
    );
  });
  return { [Symbol.dispose]: () => timer.cancel() };
}
