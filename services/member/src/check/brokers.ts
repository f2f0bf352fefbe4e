import { messageOf } from "@quorate/base";
import { askBroker, BrokerUnreachableError } from "@quorate/transport-nats";
import { failure, ok, warning, type Finding, ANSWER_MS } from "./finding";
import { oldProgramAdvice } from "./versions";

/** The largest message is a part of a fragmented one. It has 512 KiB and its headers. */
const PAYLOAD_BYTES_MIN = 576 * 1024;

/** Checks the brokers that must run already. */
export async function checkBrokers(urls: readonly string[]): Promise<Finding[]> {
  const findings = await Promise.all(urls.map(checkBroker));
  const isAnyUsable = findings.some(({ state }) => state !== "error");
  // If one of several brokers works, the others may be down.
  return findings.map((finding) =>
    finding.state === "error" && isAnyUsable ? { ...finding, state: "warning" as const } : finding,
  );
}

async function checkBroker(url: string): Promise<Finding> {
  const subject = `broker ${url.replace(/\/\/[^@/]*@/, "//")}`;
  try {
    const { version, cluster, payloadBytesMax, isLameDuck, others } = await askBroker(url, ANSWER_MS);
    if (payloadBytesMax < PAYLOAD_BYTES_MIN)
      return failure(subject, {
        text: `it accepts messages of up to ${payloadBytesMax} bytes, and ${PAYLOAD_BYTES_MIN} are needed`,
        remedy: "Set max_payload in its configuration to at least 1MB.",
      });
    if (isLameDuck)
      return warning(subject, {
        text: "it is about to stop (lame-duck mode)",
        remedy: "Wait until it runs again.",
      });
    const advice = oldProgramAdvice("nats-server", version);
    if (advice !== undefined) return warning(subject, advice);
    const shape = cluster === undefined ? "by itself" : `in the cluster ${cluster}, ${others.length} known`;
    return ok(subject, `nats-server ${version}, ${shape}`);
  } catch (error) {
    return failure(subject, { text: noAnswerText(error), remedy: "Start it first, or correct --nats-url." });
  }
}

function noAnswerText(error: unknown): string {
  const cause = error instanceof BrokerUnreachableError ? error.cause : error;
  return `no answer within ${ANSWER_MS / 1000} s (${messageOf(cause)})`;
}
