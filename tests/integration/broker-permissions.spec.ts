import { readFileSync } from "node:fs";
import { join } from "node:path";
import { startNatsServer, type NatsServer } from "@quorate/testing";
import type { BrokerRole } from "@quorate/wire";

import {
  expectedQueues,
  SAMPLE_CLUSTER,
  SAMPLE_LOGIN,
  SAMPLE_MEMBER,
  SAMPLE_QUEUES,
  SUBJECT_SAMPLES,
} from "../../libs/wire/testing/subject-samples";
import { BrokerProbe, NO_QUEUE_GROUP, describeAttempt, type Attempt } from "../harness/broker-probe";
import { run, succeed } from "../harness/child-process";
import { runNscScript } from "../harness/nsc-stand-in";
import { nodeExecutable, serviceMain } from "../harness/repository";
import { temporaryDirectory, type TemporaryDirectory } from "../harness/temporary-directory";

/** The first characters of an nkey, which name its user in inboxes. */
const LOGIN = /nkey: "(U\w{15})\w{40}"/;

const USERS: Readonly<Record<BrokerRole, readonly [flag: string, value: string]>> = {
  node: ["--nodes", `x=${SAMPLE_MEMBER}`],
  gateway: ["--gateways", "x"],
  fanout: ["--fanouts", "x"],
  client: ["--clients", "x"],
  admin: ["--admins", "x"],
  backup: ["--backups", "x"],
};

/** Subjects that no user may subscribe to, because they would deliver other users' messages. */
const WIDE = [
  ...[">", "*.>", "q.>", "q.c.>", "q.*.>", "q.c.*", "q.c.*.*", "q.c.*.*.*", "*.c.raft.>", "*.*.raft.*.*"],
  ...["q.c.raft.>", "q.c.snap.>", "q.c.claim.>", "q.c.node.>", "q.c.inbox.>", "quorate.>", "quorate.c.>"],
  ...[
    "quorate.c.*.*",
    "quorate.c.inbox.>",
    "quorate.c.inbox.*.*.*.*",
    "_INBOX.>",
    "_INBOX.*.*",
    "$SYS.>",
    "$JS.API.>",
  ],
];

// Goal: the generated broker configuration allows every user what it needs and nothing else. Method: users of
// all roles try to publish and subscribe, also in queue groups, to samples of all kinds of subjects on a real
// broker.
describe("a broker with the users of quorate broker-config", () => {
  let directory: TemporaryDirectory;
  let server: NatsServer;
  let text: string;
  let printed: string;

  beforeAll(async () => {
    directory = await temporaryDirectory("permissions");
    const flags = Object.values(USERS).flat();
    const { exitCode, stderr, stdout } = await run(
      nodeExecutable,
      [
        serviceMain("quorate"),
        "broker-config",
        "--cluster",
        SAMPLE_CLUSTER,
        "--out",
        directory.path,
        "--any-client",
        ...flags,
      ],
      { timeoutMs: 20_000 },
    );
    expect([exitCode, stderr]).toEqual([0, ""]);
    printed = stdout;
    text = readFileSync(join(directory.path, "permissions.conf"), "utf8");
    server = await startNatsServer({ config: text });
  }, 30_000);

  afterAll(async () => {
    await server?.stop();
    await directory?.[Symbol.asyncDispose]();
  });

  const samples = Object.values(SUBJECT_SAMPLES).flat();

  /** All samples and operations, with whether this role may use them. */
  function attemptsOf(role: BrokerRole, login: string): (readonly [Attempt, isAllowed: boolean])[] {
    return samples.flatMap(([sample, { publish = [], subscribe = {} }]) => {
      const subject = sample.replace(`.inbox.${SAMPLE_LOGIN}.`, `.inbox.${login}.`);
      const queues = expectedQueues(subscribe[role]);
      const isPattern = /[*>]/.test(subject);
      return [
        ...(isPattern ? [] : [[{ operation: "publish", subject }, publish.includes(role)] as const]),
        ...[NO_QUEUE_GROUP, ...SAMPLE_QUEUES].map(
          (queue) => [{ operation: "subscribe", subject, queue }, queues.includes(queue)] as const,
        ),
      ];
    });
  }

  function loginOf(role: BrokerRole): string {
    return LOGIN.exec(text.slice(text.indexOf(`# ${role}-x:`)))![1]!;
  }

  it("is described with the inbox prefix that other NATS clients need", () => {
    const prefixes = [...printed.matchAll(/of (\S+); .* prefix (\S+)/g)].map(([, name, inbox]) => [
      name,
      inbox,
    ]);
    const inboxOf = (role: BrokerRole): string => `quorate.${SAMPLE_CLUSTER}.inbox.${loginOf(role)}`;
    expect(prefixes).toEqual((["client", "admin"] as const).map((role) => [`${role}-x`, inboxOf(role)]));
  });

  it.each(Object.keys(USERS) as BrokerRole[])("allows a %s what it needs, and nothing else", async (role) => {
    await using user = await BrokerProbe.connect(
      server.url,
      join(directory.path, "credentials", `${role}-x.nkey`),
    );
    await expectPermissions(user, role, loginOf(role));
  });

  it.each(["--operator-mode", "--own-operator"])(
    "gives the same permissions with %s",
    async (mode) => {
      await using out = await temporaryDirectory("operator");
      await using owned = new AsyncDisposableStack();
      const flags = [`--cluster=${SAMPLE_CLUSTER}`, `--out=${out.path}`, "--account=Q", mode];
      await succeed(nodeExecutable, [
        serviceMain("quorate"),
        "broker-config",
        ...flags,
        ...Object.values(USERS).flat(),
      ]);
      const roles = Object.keys(USERS) as BrokerRole[];
      const config =
        mode === "--own-operator"
          ? readFileSync(join(out.path, "operator.conf"), "utf8")
          : await runNscScript(
              out.path,
              roles.map((role) => `${role}-x`),
            );
      const { url } = owned.adopt(await startNatsServer({ config }), (started) => started.stop());
      for (const role of roles) {
        await using user = await BrokerProbe.connect(url, join(out.path, "credentials", `${role}-x.creds`));
        await expectPermissions(user, role, `${role}-x`);
      }
    },
    90_000,
  );

  async function expectPermissions(user: BrokerProbe, role: BrokerRole, login: string): Promise<void> {
    const attempts = attemptsOf(role, login);
    const denied = await user.denied(attempts.map(([attempt]) => attempt));
    expect(denied).toEqual(
      attempts.filter(([, isAllowed]) => !isAllowed).map(([attempt]) => describeAttempt(attempt)),
    );
    expect(attempts.filter(([, isAllowed]) => isAllowed).length).toBeGreaterThan(0);
    await expectNothingWide(user);
  }

  it("treats a user without credentials as a client with a shared inbox", async () => {
    await using nobody = await BrokerProbe.connect(server.url);
    const attempts = attemptsOf("client", "OTHER").filter(
      ([{ subject }]) => !/^(?:quorate\.c\.inbox|_INBOX)\./.test(subject),
    );
    const denied = await nobody.denied(attempts.map(([attempt]) => attempt));
    expect(denied).toEqual(
      attempts.filter(([, isAllowed]) => !isAllowed).map(([attempt]) => describeAttempt(attempt)),
    );
    const inboxes: Attempt[] = ["_INBOX.x.r.0", "quorate.c.inbox.OTHER.x.r.0"].map((subject) => {
      return { operation: "subscribe", subject, queue: NO_QUEUE_GROUP };
    });
    expect(await nobody.denied(inboxes)).toEqual(["subscribe quorate.c.inbox.OTHER.x.r.0 in queue none"]);
  });

  async function expectNothingWide(user: BrokerProbe): Promise<void> {
    const wide = WIDE.flatMap((subject): Attempt[] =>
      [NO_QUEUE_GROUP, ...SAMPLE_QUEUES].map((queue) => ({ operation: "subscribe", subject, queue })),
    );
    expect(await user.denied(wide)).toEqual(wide.map(describeAttempt));
  }
});
