import { mkdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { install } from "./local-member";
import { releaseFile } from "./release-files";

/**
 * The oldest processors that a release promises to run on: that of the Raspberry Pi 3, and the first with
 * x86-64-v2.
 */
export const EMULATORS = {
  arm64: ["qemu-aarch64", "-cpu", "cortex-a53", "-L", "/usr/aarch64-linux-gnu"],
  x64: ["qemu-x86_64", "-cpu", "Nehalem"],
} as const;

export interface EmulatedArchive {
  readonly directory: string;
  /** The directory of the npm package `quorate` in it. */
  readonly program: string;
  readonly quorate: string;
  readonly node: string;
}

/**
 * Unpacks an archive, and puts a script in place of each of its two native programs. The script calls the
 * emulator by name, so the kernel needs no setting for foreign programs.
 */
export async function emulatedArchive(
  arch: keyof typeof EMULATORS,
  directory: string,
): Promise<EmulatedArchive> {
  mkdirSync(directory);
  const file = await releaseFile(new RegExp(`linux-${arch}\\.tar\\.gz$`));
  await install(["tar", "-xzf", file, "-C", directory, "--strip-components=1"]);
  const program = join(directory, "lib/node_modules/quorate");
  const node = join(program, "services/quorate/runtime/node");
  // Without this, the processes that Node starts would leave the emulator.
  writeFileSync(`${node}.cjs`, `process.execPath = ${JSON.stringify(node)};`);
  for (const path of [node, join(directory, "bin/nats-server")]) {
    renameSync(path, `${path}-native`);
    // The user's cache has the engines too, and would hide that the archive lacks one.
    const command = `XDG_CACHE_HOME=${directory}/cache NODE_OPTIONS='--require ${node}.cjs' exec ${EMULATORS[arch].join(" ")} ${path}-native "$@"`;
    writeFileSync(path, `#!/bin/sh\n${command}\n`, { mode: 0o755 });
  }
  return { directory, program, node, quorate: join(directory, "bin/quorate") };
}
