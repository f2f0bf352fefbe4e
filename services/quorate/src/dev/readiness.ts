import { pause, messageOf } from "@quorate/base";
import { AccessError, QuorateClient, QuorateError } from "@quorate/client";
import { CommandError } from "../terminal/command-error";
import { acceptsConnections, parseHostAndPort } from "@quorate/programs";

export interface ReadinessOptions {
  readonly cluster: string;
  readonly natsUrl: string;
  readonly clientUrls: readonly string[];
}

/** How long a cluster may take to become ready. Under an emulator, a start takes most of a minute. */
const READY_TIMEOUT_MS = 120_000;
const RETRY_DELAY_MS = 100;
const ATTEMPT_TIMEOUT_MS = 2_000;

/**
 * Waits until a test write succeeds, and until every gateway listens and its URL appears in the member list.
 *
 * The test write deletes a key that doesn't exist. Such a delete needs a quorum like any other write, but
 * creates no revision. So the user's first write still gets the first revision.
 *
 * @param getAbortReason Called before each attempt, with the failure of the previous attempt. Returns a
 *   reason to stop waiting, if there is one.
 * @throws {CommandError} The cluster wasn't ready in time, or `getAbortReason` returned a reason.
 */
export async function waitUntilReady(
  options: ReadinessOptions,
  getAbortReason: (lastFailure: string | undefined) => string | undefined,
): Promise<void> {
  const deadline = performance.now() + READY_TIMEOUT_MS;
  let lastFailure: string | undefined;
  while (performance.now() < deadline) {
    const abortReason = getAbortReason(lastFailure);
    if (abortReason !== undefined) throw new CommandError(abortReason.split("\n"));
    try {
      await checkReady(options);
      return;
    } catch (error) {
      const isTimeout = error instanceof QuorateError && error.code === "DEADLINE_EXCEEDED";
      lastFailure = isTimeout ? "the members have no leader yet" : messageOf(error);
    }
    await pause(RETRY_DELAY_MS);
  }
  throw new CommandError(
    `The cluster took no write within ${READY_TIMEOUT_MS / 1000} s (last: ${lastFailure ?? "no attempt was made"}).`,
  );
}

async function checkReady({ cluster, natsUrl, clientUrls }: ReadinessOptions): Promise<void> {
  await using client = await QuorateClient.connect({
    servers: natsUrl,
    cluster,
    checkCluster: false,
    name: "quorate-dev",
    timeoutMs: ATTEMPT_TIMEOUT_MS,
  });
  const advertisedUrls = await testWriteAndListUrls(client);
  for (const url of clientUrls) {
    if (advertisedUrls?.includes(url) === false)
      throw new CommandError(`no member has made ${url} known yet`);
    const { host, port } = parseHostAndPort(url);
    if (!(await acceptsConnections(host, port, ATTEMPT_TIMEOUT_MS)))
      throw new CommandError(`no gateway listens on ${url}`);
  }
}

/**
 * Makes a test write, and returns the client URLs of all members.
 *
 * @returns `undefined` if the cluster refuses the request for lack of a login. Such a refusal also shows that
 *   the cluster has a quorum.
 */
async function testWriteAndListUrls(client: QuorateClient): Promise<readonly string[] | undefined> {
  try {
    await client.delete("quorate/dev/ready");
    // The cluster is ready only when the member list has all client URLs, because clients may request that
    // list immediately.
    return (await client.members()).flatMap((member) => member.clientUrls);
  } catch (error) {
    if (error instanceof AccessError) return undefined;
    throw error;
  }
}
