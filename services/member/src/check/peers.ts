import { startTimer } from "@quorate/base";
import { isEncryptedUrl, TlsFilesError } from "@quorate/service";
import type { TlsDialer } from "@quorate/tls";
import { dialPeer, reasonInFiles, reasonForRelay, type PeerOptions, peerDialerOf } from "@quorate/broker";
import { filesFinding, ok, warning, type Finding, ANSWER_MS } from "./finding";

export interface PlannedPeers {
  /** Peer URLs of the other members. */
  readonly urls: readonly string[];
  /** How this member connects to them. */
  readonly options: PeerOptions;
}

const SUBJECT = "other members";
/** The member doesn't run, or can't be reached. */
const ABSENT = new Set([
  "ECONNREFUSED",
  "ENOENT",
  "EHOSTUNREACH",
  "ENETUNREACH",
  "ENOTFOUND",
  "EAI_AGAIN",
  "ETIMEDOUT",
]);

/**
 * Connects to the other members as this member will do. None of them needs to run: in a new cluster, the members start one after the
 * other.
 */
export async function checkPeers({ urls, options }: PlannedPeers): Promise<Finding[]> {
  let tls: TlsDialer | undefined;
  try {
    if (reasonForRelay(options, urls) === undefined) reasonInFiles(options);
    if (urls.some(isEncryptedUrl)) tls = peerDialerOf(options);
  } catch (error) {
    if (error instanceof TlsFilesError) return [filesFinding(error)];
    throw error;
  }
  const problems = await Promise.all(urls.map((url) => problemOf(url, tls)));
  const isAbsent = (problem: NodeJS.ErrnoException | undefined): boolean => ABSENT.has(problem?.code ?? "");
  if (urls.length > 0 && problems.every(isAbsent))
    return [
      ok(SUBJECT, "none answers yet; a founder waits for all others, a member with data for a majority"),
    ];
  return urls.map((url, at) => {
    const problem = problems[at];
    if (problem === undefined) return ok(SUBJECT, `${url} answers`);
    if (isAbsent(problem))
      return warning(SUBJECT, {
        text: `${url}: no answer (${problem.message}), while others answer`,
        remedy: "Check that this member runs, and that no firewall blocks the connection.",
      });
    return warning(SUBJECT, {
      text: `${url}: it answers, but can't be used (${problem.message})`,
      remedy: "Compare the peer URLs, certificates and CAs of both members.",
    });
  });
}

/** Waits for the first words of the member's broker. */
function problemOf(url: string, tls: TlsDialer | undefined): Promise<NodeJS.ErrnoException | undefined> {
  return new Promise((resolve) => {
    const end = (problem?: Error): void => {
      timer.cancel();
      socket.destroy();
      resolve(problem);
    };
    const socket = dialPeer(url, tls, () => undefined);
    const timer = startTimer(ANSWER_MS, () =>
      end(Object.assign(new Error("no answer in time"), { code: "ETIMEDOUT" })),
    );
    socket.on("error", end).once("close", () => end(new Error("it closed the connection")));
    socket.once("data", (words: Buffer) =>
      end(words.toString("latin1").startsWith("INFO ") ? undefined : new Error("it is no NATS server")),
    );
  });
}
