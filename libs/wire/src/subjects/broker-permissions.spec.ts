import { subjectMatches } from "@quorate/transport";
import {
  BROKER_ROLES,
  brokerUserOptions,
  brokerPermissions,
  type BrokerPermissions,
  type BrokerRole,
  type BrokerUser,
} from "./broker-permissions";
import {
  expectedQueues,
  SAMPLE_CLUSTER,
  SAMPLE_LOGIN,
  SAMPLE_MEMBER,
  SAMPLE_QUEUES,
  SUBJECT_SAMPLES,
} from "../../testing/subject-samples";

const CLUSTER = SAMPLE_CLUSTER;

function userOf(role: BrokerRole): BrokerUser {
  return { roles: [role], user: SAMPLE_LOGIN, ...(role === "node" && { member: SAMPLE_MEMBER }) };
}

function mayPublish({ publish }: BrokerPermissions, subject: string): boolean {
  return publish.some((pattern) => subjectMatches(pattern, subject));
}

/** The queue groups that a subscription may use; "none" means no group. Evaluated as a broker does it. */
function subscribable({ subscribe }: BrokerPermissions, subject: string): string[] {
  const rules = subscribe.filter((one) => subjectMatches(one.subject, subject)).map(({ queue }) => queue);
  return ["none", ...SAMPLE_QUEUES].filter((queue) =>
    rules.some((rule) => (rule === "any" ? true : rule === "none" ? queue === "none" : queue === rule.group)),
  );
}

describe("brokerPermissions", () => {
  const samples = Object.entries(SUBJECT_SAMPLES).flatMap(([method, of]) =>
    of.map(([subject, expected]) => ({ method, subject, expected })),
  );

  it.each(samples)(
    "allows $subject, built by $method, only for the roles that need it",
    ({ subject, expected }) => {
      for (const role of BROKER_ROLES) {
        const permissions = brokerPermissions(CLUSTER, userOf(role));
        const found = [role, mayPublish(permissions, subject), subscribable(permissions, subject)];
        const publishes = expected.publish?.includes(role) ?? false;
        expect(found).toEqual([role, publishes, expectedQueues(expected.subscribe?.[role])]);
      }
    },
  );

  it("needs every pattern: each one covers a subject that somebody uses", () => {
    const covered = (patterns: readonly string[]): string[] =>
      patterns.filter((pattern) => !samples.some(({ subject }) => subjectMatches(pattern, subject)));
    for (const role of BROKER_ROLES) {
      const { publish, subscribe } = brokerPermissions(CLUSTER, userOf(role));
      const useless = covered([...publish, ...subscribe.map(({ subject }) => subject)]);
      expect(useless.filter((pattern) => !pattern.startsWith("$SRV."))).toEqual([]);
    }
  });

  it("allows whole subject trees only for events and inboxes, and nobody may read the inboxes of others", () => {
    for (const role of BROKER_ROLES) {
      const { publish, subscribe } = brokerPermissions(CLUSTER, userOf(role));
      const heard = subscribe.map(({ subject }) => subject);
      for (const pattern of [...publish, ...heard].filter((one) => one.endsWith(">")))
        expect(pattern).toMatch(/^(?:quorate\.c\.event|(?:quorate|q)\.c\.inbox(?:\.OWN)?|_INBOX|_R_)\.>$/);
      expect(heard.filter((pattern) => pattern.includes("_INBOX"))).toEqual([]);
      expect(heard.filter((pattern) => pattern.includes(".inbox."))).toEqual([
        role === "node" ? "q.c.inbox.OWN.>" : "quorate.c.inbox.OWN.>",
      ]);
    }
  });

  it("lets only internal requests have their response sent to the inbox of a service", () => {
    const { acceptsReply } = brokerUserOptions(CLUSTER, userOf("gateway"));
    for (const reply of ["quorate.c.inbox.U1.service-X.r.0", "q.c.inbox.U1.service-X.r.0"]) {
      expect(acceptsReply(reply, "quorate.c.kv.range")).toBe(false);
      expect(acceptsReply(reply, "q.c.watch.open")).toBe(true);
    }
    expect(acceptsReply("quorate.c.inbox.U1.X.r.0", "quorate.c.kv.range")).toBe(true);
  });

  it("gives anonymous users the permissions of clients, with a shared inbox", () => {
    const anyone = brokerPermissions(CLUSTER, { roles: ["client"], user: undefined });
    const client = brokerPermissions(CLUSTER, userOf("client"));
    expect(anyone.publish).toEqual(client.publish);
    expect(anyone.subscribe.map(({ subject }) => subject)).toEqual(["_INBOX.>", "quorate.c.event.>"]);
  });

  it("gives a process with several roles the permissions of each role", () => {
    const both = brokerPermissions(CLUSTER, { ...userOf("node"), roles: ["node", "gateway"] });
    for (const role of ["node", "gateway"] as const)
      expect(both.publish).toEqual(
        expect.arrayContaining([...brokerPermissions(CLUSTER, userOf(role)).publish]),
      );
  });
});

describe("brokerUserOptions", () => {
  it.each(BROKER_ROLES)("lets no subject that a client chooses end a process with the role %s", (role) => {
    const { needs } = brokerUserOptions(CLUSTER, userOf(role));
    expect(needs.publish.filter((subject) => /inbox|^_R_|^quorate\.c\.event/i.test(subject))).toEqual([]);
  });

  it("puts inboxes where the broker lets this user subscribe", () => {
    for (const role of BROKER_ROLES) {
      const { inboxPrefix } = brokerUserOptions(CLUSTER, userOf(role));
      const heard = subscribable(brokerPermissions(CLUSTER, userOf(role)), `${inboxPrefix}.x.r.0`);
      expect(heard).toContain("none");
    }
    expect(brokerUserOptions(CLUSTER, { roles: ["client"], user: undefined }).inboxPrefix).toBe("_INBOX");
  });

  it.each([
    ["node", ["q.c.node.0.status", "q.c.ext.peer.a.0.0", "q.c.ext.all.0"]],
    ["gateway", ["q.c.ext.node.0.0", "_R_.0"]],
    ["backup", ["q.c.ext.node.0.0", "_R_.0"]],
  ] as const)("lets the role %s start only with all of its permissions", (role, probes) => {
    expect(brokerUserOptions(CLUSTER, userOf(role)).needs.probes).toEqual(
      expect.arrayContaining([...probes]),
    );
  });

  it.each(["gateway", "fanout"] as const)(
    "ends a %s that may not share the uses of tokens, but not for a reply subject that a client has chosen",
    (role) => {
      const { publish, subscribe } = brokerUserOptions(CLUSTER, userOf(role)).needs;
      expect(publish).toContain("q.c.tokens");
      expect(subscribe).toContain("q.c.tokens");
      expect(publish).not.toContain("_R_.>");
    },
  );

  it("probes allowed subjects that have no subscribers", () => {
    const permissions = brokerPermissions(CLUSTER, userOf("node"));
    const { probes } = brokerUserOptions(CLUSTER, userOf("node")).needs;
    expect(probes).toContain("q.c.raft.a.0");
    for (const probe of probes) {
      expect(mayPublish(permissions, probe)).toBe(true);
      expect(samples(probe)).toEqual([]);
    }
    expect(brokerUserOptions(CLUSTER, userOf("fanout")).needs.probes.join()).not.toContain("event");
  });

  function samples(subject: string): string[] {
    return Object.values(SUBJECT_SAMPLES).flatMap((of) =>
      of.flatMap(([known]) => (known === subject ? [known] : [])),
    );
  }
});
