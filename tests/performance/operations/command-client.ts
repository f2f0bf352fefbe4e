// The command line: `quorate` for Quorate and `etcdctl` for etcd, with the same arguments.
import { match } from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";

import { inheritedEnvironment, run as runProgram } from "../../harness/child-process";
import { etcdProgram } from "../../harness/etcd-server";
import type { Client } from "./client";
import type { Run } from "./run";

const COMMAND_MS_MAX = 600_000;

/**
 * Runs a command that must succeed.
 *
 * @returns The end of its output.
 */
export async function command(run: Run, words: readonly string[], input = ""): Promise<string> {
  const { exitCode, stdout, stderr } = await runProgram(...commandLine(run, words), {
    input,
    timeoutMs: COMMAND_MS_MAX,
    signal: run.signal,
  });
  if (exitCode !== 0) throw new Error(`${words[0]} exited with ${exitCode}: ${stderr}`);
  return stdout;
}

export function commandClient(run: Run): Client {
  return {
    get: async (key) => match(await command(run, ["get", key]), new RegExp(`^${key}\n`)),
    put: async (key, value) => match(await command(run, ["put", key, value]), /^OK/),
    list: async (prefix) => {
      let keys = 0;
      await countKeys(run, ["get", "--prefix", prefix], prefix, (count) => (keys += count));
      return keys;
    },
    watch: (prefix, revision, events) =>
      void countKeys(run, ["watch", "--prefix", prefix, "--rev", `${revision}`], prefix, (count) =>
        events.add(count),
      ).catch((error: Error) => events.fail(error)),
    update: async (key, value) =>
      match(await command(run, ["txn"], `mod("${key}") > "0"\n\nput ${key} ${value}\n\n\n`), /^SUCCESS/),
    lease: async () => {
      const [, id] = (await command(run, ["lease", "grant", "60"])).split(" ");
      match(await command(run, ["lease", "revoke", id!]), /revoked/);
    },
    contender: async (name) => async () =>
      match(await command(run, ["lock", name, "--", "echo", "held"]), /held/),
  };
}

/** Counts the keys in a command's output while it comes, because it may be too long to keep. */
async function countKeys(
  run: Run,
  words: readonly string[],
  prefix: string,
  add: (count: number) => void,
): Promise<void> {
  const child = spawn(...commandLine(run, words), {
    stdio: ["ignore", "pipe", "ignore"],
    env: inheritedEnvironment(),
    signal: run.signal,
  });
  let tail = "";
  child.stdout.setEncoding("latin1").on("data", (chunk: string) => {
    const text = tail + chunk;
    add(text.split(prefix).length - 1);
    // A prefix may begin here, but none fits.
    tail = text.slice(1 - prefix.length);
  });
  const [exitCode] = (await once(child, "close")) as [number | null];
  if (exitCode !== 0) throw new Error(`${words[0]} exited with ${exitCode}`);
}

function commandLine({ store, members }: Run, words: readonly string[]): [string, string[]] {
  const program =
    store.checkout === undefined ? etcdctl() : join(store.checkout, "services/quorate/bin/quorate");
  return [program, ["--endpoints", members[0]!.address, ...words]];
}

/** Prefers the one that came with the measured etcd. */
function etcdctl(): string {
  const beside = join(dirname(etcdProgram()!), "etcdctl");
  return existsSync(beside) ? beside : "etcdctl";
}
