import { join } from "node:path";

import { succeed } from "../../harness/child-process";
import { nodeExecutable, repositoryRoot } from "../../harness/repository";

/** All programs of Quorate, from the last build. The tag differs from the one that users see. */
export const QUORATE_IMAGE = "quorate:tests";
/** The same image under another tag, as the target of an upgrade. */
export const NEXT_IMAGE = "quorate:tests-next";
export const BROKER_IMAGE = "quorate-nats:local";

/**
 * Builds both images.
 *
 * @throws {Error} The message has the output of the build.
 */
export async function buildImages(): Promise<void> {
  const script = join(repositoryRoot, "infra/images/build-images.mjs");
  await succeed(nodeExecutable, [script, "--tag", QUORATE_IMAGE]);
  await succeed("docker", ["tag", QUORATE_IMAGE, NEXT_IMAGE]);
}
