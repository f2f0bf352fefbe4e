import { hideCredentials, messageOf, systemClock } from "@quorate/base";
import { failure, ok, warning, type Finding } from "@quorate/options";
import { parseClusterName } from "@quorate/protocol";
import {
  fetchBrokerInfo,
  brokerAccess,
  BrokerClosedError,
  BrokerUnreachableError,
  connectWithRetry,
  type BrokerTlsSettings,
} from "@quorate/transport-nats";
import { brokerUserOptions, Subjects, type BrokerRole } from "@quorate/wire";
import type { CheckPlan } from "./check-plan";
import { RESPONSE_TIMEOUT_MS } from "./finding";
import { oldProgramAdvice } from "./versions";

/**
 * The minimum `max_payload` that a broker must allow. Quorate splits large messages into fragments of 512
 * KiB, and each fragment needs room for its headers.
 */
const PAYLOAD_BYTES_MIN = 576 * 1024;

const BROKER_ROLE_BY_SERVICE: Readonly<Record<CheckPlan["service"], BrokerRole>> = {
  member: "node",
  "raft-node": "node",
  "kv-gateway": "gateway",
  "watch-fanout": "fanout",
};

/**
 * Checks the external brokers of `--nats-url`, which are expected to be running before this process starts.
 */
export async function checkBrokers(urls: readonly string[], tls?: BrokerTlsSettings): Promise<Finding[]> {
  const findings = await Promise.all(urls.map((url) => checkBroker(url, tls)));
  const isAnyUsable = findings.some(({ state }) => state !== "error");
  // One working broker is enough to start, so errors of the other brokers are reduced to warnings.
  return findings.map((finding) =>
    finding.state === "error" && isAnyUsable ? { ...finding, state: "warning" as const } : finding,
  );
}

/**
 * Checks the login at the brokers, by logging in as the process would. A raft-node's permissions may be
 * limited to one member id, so for a raft-node this tests only a subject that all raft-nodes may use.
 */
export async function checkBrokerLogin({
  service,
  brokers,
  brokerLogin,
  cluster,
}: CheckPlan): Promise<Finding> {
  const findingSubject = "login at the brokers";
  try {
    const clusterName = parseClusterName(cluster.name);
    const { login, ...access } = brokerAccess({ ...brokerLogin, natsUrl: brokers });
    const user = brokerUserOptions(clusterName, { roles: [BROKER_ROLE_BY_SERVICE[service]], user: login });
    const testSubjects =
      BROKER_ROLE_BY_SERVICE[service] === "node"
        ? [new Subjects(clusterName).bootstrap(0n)]
        : user.needs.probes;
    await using _transport = await connectWithRetry(
      { ...access, ...user, needs: { ...user.needs, probes: testSubjects }, name: "quorate check" },
      { waitMs: 0, logger: { warn: () => undefined } },
      { clock: systemClock },
    );
    return ok(findingSubject, login === undefined ? "without a secret" : `as ${login}`);
  } catch (error) {
    return failure(findingSubject, {
      text: messageOf(error),
      remedy: "Correct the --broker-* flags, or the brokers' configuration.",
    });
  }
}

async function checkBroker(url: string, tls: BrokerTlsSettings | undefined): Promise<Finding> {
  const findingSubject = `broker ${hideCredentials(url)}`;
  try {
    const {
      version,
      cluster,
      payloadBytesMax,
      isLameDuck,
      others: otherBrokers,
    } = await fetchBrokerInfo(url, RESPONSE_TIMEOUT_MS, tls);
    if (payloadBytesMax < PAYLOAD_BYTES_MIN)
      return failure(findingSubject, {
        text: `it accepts messages of up to ${payloadBytesMax} bytes, and ${PAYLOAD_BYTES_MIN} are needed`,
        remedy: "Set max_payload in its configuration to at least 1MB.",
      });
    if (isLameDuck)
      return warning(findingSubject, {
        text: "it is about to stop (lame-duck mode)",
        remedy: "Wait until it runs again.",
      });
    const advice = oldProgramAdvice("nats-server", version);
    if (advice !== undefined) return warning(findingSubject, advice);
    const clusterText =
      cluster === undefined ? "by itself" : `in the cluster ${cluster}, ${otherBrokers.length} known`;
    return ok(findingSubject, `nats-server ${version}, ${clusterText}`);
  } catch (error) {
    const cause = error instanceof BrokerUnreachableError ? error.cause : error;
    if (cause instanceof BrokerClosedError)
      return failure(findingSubject, {
        text: cause.message,
        remedy: "Raise max_connections in its configuration, or close other connections.",
      });
    return failure(findingSubject, {
      text: `no answer within ${RESPONSE_TIMEOUT_MS / 1000} s (${messageOf(cause)})`,
      remedy: "Start it first, or correct --nats-url.",
    });
  }
}
