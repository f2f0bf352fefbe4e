import { readFileSync } from "node:fs";
import { join } from "node:path";

import type { AcknowledgedWrite } from "../e2e/support/write-load";
import { ManagedProcess } from "../harness/managed-process";
import { nodeExecutable, serviceMain } from "../harness/repository";
import type { BucketProxy } from "./bucket-proxy";

export interface AgentPlan {
  /** Of the member that the agent connects to. */
  readonly dataDir: string;
  /** The address of the S3 server. */
  readonly endpoint: string;
  /** For the log and the verifications. */
  readonly directory: string;
  readonly verifySchedule?: string;
  /** The memory limit of its container. */
  readonly limitMib?: number | undefined;
}

/**
 * Shows a program a container's memory limit, in the files of both versions of control groups. Node and
 * Quorate size their memory by them. The files are in a private mount namespace, and the kernel enforces
 * nothing. So a peak above the limit is measured, and kills nobody.
 */
const WITH_LIMIT = `set -e
mount -t tmpfs tmpfs /sys/fs/cgroup
group=/sys/fs/cgroup$(sed -n 's/^0:://p' /proc/self/cgroup)
mkdir -p /sys/fs/cgroup/memory "$group"
for file in /sys/fs/cgroup/memory/memory.limit_in_bytes /sys/fs/cgroup/memory/memory.soft_limit_in_bytes "$group/memory.max" "$group/memory.high"
do echo "$0" > "$file"
done
exec "$@"`;

/** An agent that makes a continuous backup to the bucket `backups`. */
export class BenchAgent extends ManagedProcess implements AsyncDisposable {
  readonly #logPath: string;

  constructor({ dataDir, endpoint, directory, verifySchedule = "off", limitMib }: AgentPlan) {
    const logPath = join(directory, "agent.log");
    const command = [
      ...(limitMib === undefined
        ? []
        : ["unshare", "--mount", "sh", "-c", WITH_LIMIT, `${limitMib * 2 ** 20}`]),
      ...[nodeExecutable, serviceMain("quorate"), "backup", "agent", "--data-dir", dataDir, "--continuous"],
      ...["--target", targetAt(endpoint), "--unencrypted", "--scratch-directory", directory],
      ...["--full-schedule", "off", "--verify-schedule", verifySchedule],
    ];
    super({ command, logPath });
    this.#logPath = logPath;
  }

  /** The lines of its log that match. */
  logged(pattern: RegExp): string[] {
    return readFileSync(this.#logPath, "utf8")
      .split("\n")
      .filter((line) => pattern.test(line));
  }

  /** @throws The agent has exited or logged an error, so its figures don't count. */
  checkHealth(): void {
    const errors = this.logged(/"level":"(error|fatal)"/);
    if (errors.length > 0 || this.unrequestedExits.length > 0)
      throw new Error(
        `The agent has failed:\n${this.logged(/^(?!.*"level":"info")/)
          .slice(-20)
          .join("\n")}`,
      );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.kill();
  }
}

export function targetAt(endpoint: string): string {
  return `s3://backups/bench?endpoint=${endpoint}&region=us-east-1`;
}

/**
 * The longest time from the acknowledgement of one of these writes until a piece with it was stored, or else
 * until `endedAt`.
 */
export function worstRpoSeconds(
  writes: readonly AcknowledgedWrite[],
  proxy: BucketProxy,
  endedAt = performance.now(),
): number {
  const lossesMs = writes.map(
    ({ revision, returnedAt }) => (proxy.storedAt(revision) ?? endedAt) - returnedAt,
  );
  return Math.max(...lossesMs) / 1000;
}
