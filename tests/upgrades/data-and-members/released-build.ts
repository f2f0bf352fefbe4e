import { join } from "node:path";

import { buildEarlier, hasCommit } from "../../harness/earlier-build";
import { serviceMain } from "../../harness/repository";
import type { SecuredMembers } from "../../harness/secured-members";
import { temporaryDirectory, type TemporaryDirectory } from "../../harness/temporary-directory";

const SCENARIO_MS = 600_000;

/** The build of a released commit. It is made once, before the tests of the spec that creates this object. */
export class ReleasedBuild {
  readonly #hasCommit: boolean;
  #directory: TemporaryDirectory | undefined;

  constructor(commit: string) {
    this.#hasCommit = hasCommit(commit);
    if (!this.#hasCommit) return;
    beforeAll(async () => {
      this.#directory = await temporaryDirectory("released-build");
      await buildEarlier(commit, this.workspace);
    }, 180_000);
    afterAll(() => this.#directory?.[Symbol.asyncDispose](), 60_000);
  }

  get workspace(): string {
    return join(this.#directory!.path, "build");
  }

  /** The path of its `quorate`. */
  get program(): string {
    return serviceMain("quorate", this.workspace);
  }

  /** Declares a test that needs the build. */
  scenario(title: string, test: () => Promise<void>): void {
    (this.#hasCommit ? it : it.skip)(title, test, SCENARIO_MS);
  }
}

/** Starts a member with the `quorate` at this path, now and from now on. */
export function start(
  { members }: SecuredMembers,
  name: string,
  program: string,
  ...flags: readonly string[]
): void {
  members.install(name, program);
  members.start(name, ...flags);
}
