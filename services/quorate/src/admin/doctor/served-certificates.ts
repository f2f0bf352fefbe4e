import { X509Certificate } from "node:crypto";
import { connect } from "node:tls";
import { validityFinding, ok, type Finding } from "@quorate/member";

const ANSWER_MS = 2000;

/** Checks how long the certificates are valid that members show to their clients. A member that doesn't answer is left out. */
export async function checkServedCertificates(urls: readonly string[], nowMs: number): Promise<Finding[]> {
  const found = await Promise.all(
    urls
      .filter((url) => url.startsWith("https:"))
      .map(async (url) => {
        const certificate = await servedAt(new URL(url));
        if (certificate === undefined) return undefined;
        const subject = `certificate of ${url}`;
        return (
          validityFinding(subject, certificate, nowMs) ?? ok(subject, `valid until ${certificate.validTo}`)
        );
      }),
  );
  return found.filter((finding) => finding !== undefined);
}

function servedAt({ hostname, port }: URL): Promise<X509Certificate | undefined> {
  return new Promise((resolve) => {
    const host = hostname.replace(/^\[|\]$/g, "");
    // Only its dates matter here, also if nobody trusts it any more.
    const socket = connect({ host, port: Number(port || 443), rejectUnauthorized: false }, () => {
      resolve(socket.getPeerX509Certificate());
      socket.destroy();
    });
    socket.setTimeout(ANSWER_MS, () => socket.destroy());
    socket.on("error", () => undefined); // "close" follows
    socket.on("close", () => resolve(undefined));
  });
}
