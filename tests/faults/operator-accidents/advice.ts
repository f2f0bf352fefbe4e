import { spawn } from "node:child_process";
import { rmSync } from "node:fs";
import { delimiter, join } from "node:path";

import { inheritedEnvironment, CapturedOutput, killAndWait, succeed } from "../../harness/child-process";
import { ROOT_LOGIN, WRITTEN_PREFIX, type Operator, type Write } from "../../harness/operator";
import { freePorts } from "../../harness/ports";
import { nodeExecutable, repositoryRoot, serviceMain } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { retryableChange } from "../../harness/membership-change";

/** Returns the commands that an advice quotes and that begin with these words. */
export function commandsIn(advice: string, start: string): string[] {
  return [...advice.matchAll(/`([^`]+)`/g)]
    .map(([, command]) => command!)
    .filter((one) => one.startsWith(start));
}

/**
 * Runs a quoted command with `quorate`, which has the commands of etcdctl, at a member until the cluster
 * accepts it.
 *
 * @returns Its output.
 */
export async function follow(operator: Operator, name: string, command: string): Promise<string> {
  const [, ...words] = command.split(" ");
  const attempt = retryableChange(words[1]!, async () => {
    const { exitCode, stdout, stderr } = await operator.quorate(name, ...words);
    if (exitCode !== 0) throw new Error(stderr);
    return stdout;
  });
  const output = await operator.until(`\`${command}\` to succeed`, attempt, 1000);
  return output === true ? "" : output;
}

export interface KeptWrites {
  /** The member that keeps them. */
  readonly holder: string;
  readonly path: string;
  readonly writes: readonly Write[];
  /** The operator has accepted their loss, as by `quorate recover`. */
  readonly isGivenUp?: boolean;
}

/**
 * Checks that the timeline and `quorate doctor` report these writes as kept in `path`, and that the command
 * in the report shows them. Then removes the directory, as the report advises. Until then, writes that no
 * operator has given up must fail `doctor` and raise the alert.
 *
 * @param name The member at which the tools ask.
 */
export async function readKeptWrites(
  operator: Operator,
  name: string,
  { holder, path, writes, isGivenUp = false }: KeptWrites,
): Promise<void> {
  // After several elections, the member may learn only that a later entry differs, and not where the logs
  // part.
  const revisions = new RegExp(
    `(?:revisions ${writes[0]!.revision}|the last revisions up) to ${writes.at(-1)!.revision}\\b`,
  );
  const { text } = await operator.until(
    "the timeline to tell of kept writes",
    async () =>
      (await operator.events(name)).find(({ kind, text }) => kind === "writes-kept" && text.includes(path)),
    1000,
  );
  const { exitCode, problems } = await operator.untilDoctor(name, "tell of kept writes", (found) =>
    found.problems.includes(path),
  );
  for (const report of [text, problems]) expect(report).toMatch(revisions);
  const untilQuarantined = (value: number): Promise<unknown> =>
    operator.until(`${holder} to show quorate_writes_quarantined ${value}`, async () =>
      (await operator.httpGet(holder, "/metrics")).includes(`\nquorate_writes_quarantined ${value}\n`),
    );
  expect({ exitCode, problems }).toMatchObject({ exitCode: isGivenUp ? 0 : 1 });
  await untilQuarantined(isGivenUp ? 0 : 1);
  const [command = "the advice has no command"] = commandsIn(problems, "mkdir");
  expect(await keysBehind(operator, command)).toEqual(expect.arrayContaining(writes.map(({ key }) => key)));
  rmSync(path, { recursive: true });
  await operator.untilDoctor(name, "forget the removed directory", (found) => !found.problems.includes(path));
  await untilQuarantined(0);
}

/**
 * Runs a command that serves kept data, on free ports.
 *
 * @returns The keys there.
 */
async function keysBehind(operator: Operator, command: string): Promise<string[]> {
  await using directory = await temporaryDirectory("kept");
  await using cleanUp = new AsyncDisposableStack();
  const [clientPort, peerPort] = await freePorts(2);
  const script = command
    .replace(":12379", `:${clientPort}`)
    .replace(":12380", `:${peerPort}`)
    // The member takes the place of the shell, so that the kill reaches it.
    .replace("&& quorate ", "&& exec quorate ");
  const programs = ["services/quorate/bin", "node_modules/.bin"].map((path) => join(repositoryRoot, path));
  const env = { ...inheritedEnvironment(), PATH: [...programs, process.env.PATH].join(delimiter) };
  const child = cleanUp.adopt(spawn("sh", ["-c", script], { cwd: directory.path, env }), killAndWait);
  const output = new CapturedOutput(child);
  const get = [
    "get",
    WRITTEN_PREFIX,
    "--prefix",
    "--keys-only",
    `--endpoints=127.0.0.1:${clientPort}`,
    `--user=${ROOT_LOGIN}`,
  ];
  const read = (): Promise<string> =>
    succeed(nodeExecutable, [serviceMain("quorate"), ...get]).catch((error: Error) => {
      throw new Error(`${error.message}\n${script}\n${output.stdout}${output.stderr}`);
    });
  return (await operator.until("the kept data to be served", read, 500)).split("\n");
}
