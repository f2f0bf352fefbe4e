import { messageOf } from "@quorate/base";
import { ServerInfoReader, reasonForRelayInFiles, reasonForRelay, type PeerOptions } from "@quorate/broker";
import { ok, warning, type Finding } from "@quorate/options";
import { TlsFilesError } from "@quorate/tls";
import { filesFinding, RESPONSE_TIMEOUT_MS } from "./finding";

export interface PlannedPeers {
  /** Peer URLs of the other members. */
  readonly urls: readonly string[];
  /** How this member connects to them. */
  readonly options: PeerOptions;
}

const FINDING_SUBJECT = "other members";
/** Error codes that mean that the member isn't running, or can't be reached. */
const UNREACHABLE_CODES = new Set([
  "ECONNREFUSED",
  "ENOENT",
  "EHOSTUNREACH",
  "ENETUNREACH",
  "ENOTFOUND",
  "EAI_AGAIN",
  "ETIMEDOUT",
]);

/**
 * Connects to the other members in the same way as this member will when it starts. It is no error if none of
 * them runs, because in a new cluster the members start one after the other.
 */
export async function checkPeers({ urls, options }: PlannedPeers): Promise<Finding[]> {
  const fileFindings = checkPeerFiles({ urls, options });
  if (fileFindings.length > 0) return fileFindings;
  const serverInfoReader = new ServerInfoReader(options, urls);
  const results = await Promise.all(urls.map((url) => serverInfoReader.read(url, RESPONSE_TIMEOUT_MS)));
  const problems = results.map((result) => ("server" in result ? undefined : result));
  const isUnreachable = (problem: NodeJS.ErrnoException | undefined): boolean =>
    UNREACHABLE_CODES.has(problem?.code ?? "");
  if (urls.length > 0 && problems.every(isUnreachable))
    return [
      ok(
        FINDING_SUBJECT,
        "none answers yet; an initial member waits for all others, a member with data for a majority",
      ),
    ];
  return urls.map((url, index) => {
    const problem = problems[index];
    if (problem === undefined) return ok(FINDING_SUBJECT, `${url} answers`);
    if (isUnreachable(problem))
      return warning(FINDING_SUBJECT, {
        text: `${url}: no answer (${messageOf(problem)}), while others answer`,
        remedy: "Check that this member runs, and that no firewall blocks the connection.",
      });
    return warning(FINDING_SUBJECT, {
      text: `${url}: it answers, but can't be used (${messageOf(problem)})`,
      remedy: "Compare the peer URLs, certificates and CAs of both members.",
    });
  });
}

/**
 * Checks that the TLS files for connections to other members can be read. Returns the failures, or an empty
 * list.
 */
export function checkPeerFiles({ urls, options }: PlannedPeers): Finding[] {
  try {
    if (reasonForRelay(options, urls) === undefined) reasonForRelayInFiles(options);
    void new ServerInfoReader(options, urls);
    return [];
  } catch (error) {
    if (error instanceof TlsFilesError) return [filesFinding(error)];
    throw error;
  }
}
