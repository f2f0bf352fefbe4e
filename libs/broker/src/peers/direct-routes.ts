import { resolve } from "node:path";
import { backgroundClock, setAlignedInterval, type Timer } from "@quorate/base";
import { isEncryptedUrl } from "@quorate/options";
import { TlsFilesError, TlsFileWatch } from "@quorate/tls";
import type { BrokerTls } from "../config/broker-config";
import { whyBrokerCannotRead } from "./broker-readable";
import type { BrokerRoutes, RoutesDependencies, RoutesOptions, RunningBroker } from "./broker-routes";
import { encryptsPlainUrls, reasonForRelay, type PeerOptions } from "./peer-options";
import { PEER_FLAGS, refusesClientCertificates } from "./peer-tls";
import { RouteList } from "./route-list";

const CERTIFICATE_CHECK_INTERVAL_MS = 1000;
/**
 * The cipher suites of TLS 1.3. nats-server always accepts these suites. They are listed because it refuses
 * an empty list of suites.
 */
const TLS13_SUITES = ["TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256"];

/**
 * Creates routes for which the broker itself listens at the peer URL. The broker reloads its certificates
 * when they have changed.
 */
export function directRoutes(
  options: PeerOptions,
  { advertised: advertisedPeerUrls, others: otherPeerUrls }: RoutesOptions,
  { logger }: RoutesDependencies,
): BrokerRoutes {
  const [peerUrl = ""] = options.listenPeerUrls;
  const tls = isEncryptedUrl(peerUrl) || encryptsPlainUrls(options) ? brokerTls(options) : undefined;
  let runningBroker: RunningBroker | undefined;
  const routes = new RouteList();
  for (const url of otherPeerUrls) routes.add(url);
  let certificateCheckTimer: Timer | undefined;
  return {
    plan: { peerUrl, advertisedPeerUrl: advertisedPeerUrls[0] ?? peerUrl, peers: otherPeerUrls, tls },
    started: (broker) => {
      runningBroker = broker;
      if (tls === undefined) return;
      const files = { ...tls, flags: PEER_FLAGS };
      const tlsFileWatch = new TlsFileWatch(files);
      const reloadIfCertificatesChanged = async (): Promise<void> => {
        try {
          const readChangedFile = await tlsFileWatch.readIfChanged();
          if (readChangedFile === undefined) return;
          const reason = whyBrokerCannotRead(files, readChangedFile);
          if (reason !== undefined) throw new TlsFilesError(reason);
          logger.info("the certificates of the peer URL were replaced, and count for new connections");
          broker.reload();
        } catch (error) {
          logger.warn("cannot use the replaced certificates of the peer URL yet", { error });
        }
      };
      let runningCheck: Promise<void> | undefined;
      certificateCheckTimer = setAlignedInterval(backgroundClock, CERTIFICATE_CHECK_INTERVAL_MS, () => {
        runningCheck ??= reloadIfCertificatesChanged().finally(() => (runningCheck = undefined));
      });
    },
    connect: (peerUrls) => {
      const peers = routes.peerUrls;
      // Some peer URLs need a relay, in which this process forwards the broker's connections. These routes
      // have no relay, so such a URL is skipped. It takes effect at the member's next start.
      const newPeerUrls = peerUrls
        .filter((url) => !peers.includes(url) && !advertisedPeerUrls.includes(url))
        .filter((url) => reasonForRelay(options, [...peers, url]) === undefined);
      if (newPeerUrls.length === 0) return;
      for (const url of newPeerUrls) routes.add(url);
      runningBroker?.connectTo(routes.urls);
    },
    redial: (peerUrls) => routes.redial(peerUrls, runningBroker),
    close: () => certificateCheckTimer?.cancel(),
  };
}

/**
 * Returns why the certificate files rule out direct connections between the brokers, so that this process
 * must relay the connections. Returns `undefined` if nats-server can handle the connections itself.
 *
 * @throws {TlsFilesError} A file can't be used.
 */
export function reasonForRelayInFiles(options: PeerOptions): string | undefined {
  if (!options.listenPeerUrls.some(isEncryptedUrl) && !encryptsPlainUrls(options)) return undefined;
  return (
    whyBrokerCannotRead({ ...brokerTls(options), flags: PEER_FLAGS }) ??
    (refusesClientCertificates(options)
      ? "clients and members have the same CA, so certificates that are only for clients must be refused"
      : undefined)
  );
}

/**
 * Returns the TLS settings for the broker's routes.
 *
 * @throws {TypeError} A file is missing. `reasonForRelay` and the checks of the options prevent that.
 */
export function brokerTls(options: PeerOptions): BrokerTls {
  const { peerCertFile: cert, peerKeyFile: key, peerTrustedCaFile: trustedCa } = options;
  if (cert === undefined || key === undefined || trustedCa === undefined)
    throw new TypeError("a broker needs a certificate, its key and a CA");
  const { cipherSuites: suites, tlsMinVersion } = options;
  return {
    cert: resolve(cert),
    key: resolve(key),
    trustedCa: resolve(trustedCa),
    // nats-server accepts only TLS 1.3 if its list of cipher suites has no suite for TLS 1.2.
    ...(tlsMinVersion === "TLS1.3" && { cipherSuites: TLS13_SUITES }),
    ...(tlsMinVersion !== "TLS1.3" &&
      suites && { cipherSuites: [...TLS13_SUITES, ...suites.flatMap(toNatsSuiteName)] }),
  };
}

/**
 * Returns the name of a cipher suite in nats-server, which uses Go's older names for two suites. Weak suites
 * are left out: nats-server refuses some of them, and no broker chooses one.
 */
function toNatsSuiteName(suite: string): string[] {
  return /^TLS_ECDHE_.*(?:_GCM_|_CHACHA20_)/.test(suite)
    ? [suite.replace(/(_CHACHA20_POLY1305)_SHA256$/, "$1")]
    : [];
}
