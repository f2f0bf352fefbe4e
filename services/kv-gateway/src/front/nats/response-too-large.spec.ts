import { responseTooLargeFailure } from "./response-too-large";

describe("a response that is too large for one NATS message", () => {
  it.each([
    ...["kv.range", "lease.timetolive", "lease.leases", "cluster.memberlist", "election.leader"],
    ...["maintenance.status", "maintenance.quotalist", "maintenance.events", "maintenance.revisiontimes"],
    ...["maintenance.overview", "maintenance.usage", "maintenance.hashkv", "auth.userlist", "auth.roleget"],
  ])("is a definite failure of the read %s", (name) => {
    expect(responseTooLargeFailure(name, 2000, 1000).unknownOutcome).toBe(false);
  });

  it.each(["kv.put", "kv.txn", "kv.batch", "lease.keepalive", "maintenance.alarm", "cluster.memberadd"])(
    "leaves the outcome of %s unknown, which may have changed something",
    (name) => {
      expect(responseTooLargeFailure(name, 2000, 1000).unknownOutcome).toBe(true);
    },
  );
});
