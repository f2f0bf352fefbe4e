import { failure, ok, warning, type Finding } from "@quorate/options";
import { RESPONSE_TIMEOUT_MS } from "./finding";

/**
 * The largest clock difference that is not reported. Smaller differences can't be measured well, because HTTP
 * dates have a resolution of one second.
 */
const CLOCK_OFFSET_MS_MAX = 2000;

/**
 * Compares this machine's clock with the dates in the responses of other members' gateways. A wrong clock
 * affects only certificates, JSON Web Tokens and logs. Leases and elections use monotonic time.
 *
 * @param urls Client URLs of the running members. Those with https are left out.
 */
export async function checkClocks(urls: readonly string[]): Promise<Finding[]> {
  return Promise.all(urls.filter((url) => url.startsWith("http:")).map(checkClock));
}

async function checkClock(url: string): Promise<Finding> {
  const subject = `clock of ${url}`;
  try {
    const sentAt = Date.now();
    const { headers } = await fetch(`${url}/version`, { signal: AbortSignal.timeout(RESPONSE_TIMEOUT_MS) });
    const receivedAt = Date.now();
    const date = Date.parse(headers.get("date") ?? "");
    if (Number.isNaN(date))
      return failure(subject, { text: "its answer has no date", remedy: "Check that this is a gateway." });
    // The date is rounded down to a second, so on average the real time is half a second later.
    const clockOffsetMs = date + 500 - (sentAt + receivedAt) / 2;
    if (Math.abs(clockOffsetMs) <= CLOCK_OFFSET_MS_MAX) return ok(subject, "within two seconds of this one");
    return warning(subject, {
      text: `it is ${(Math.abs(clockOffsetMs) / 1000).toFixed(0)} s ${clockOffsetMs > 0 ? "ahead of" : "behind"} this one, which can make certificates invalid and logs misleading`,
      remedy: "Synchronise both clocks with a time server (NTP).",
    });
  } catch {
    return warning(subject, { text: "it does not answer", remedy: "Check that this member runs." });
  }
}
