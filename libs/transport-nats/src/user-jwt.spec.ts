import { inboxTokenForJwt } from "./user-jwt";

const allowing = (...allow: unknown[]): object => ({ sub: { allow } });

it.each([
  ["no permissions", {}, "KEY"],
  ["a tag", { tags: ["team:a", "quorate-inbox:billing"] }, "billing"],
  ["a tag that is no token", { tags: ["quorate-inbox:a.>"] }, "KEY"],
  ["a named inbox", allowing("orders.>", "quorate.c.inbox.billing.>"), "billing"],
  ["a raft-node's inbox", allowing("q.c.inbox.n1.>"), "n1"],
  ["its key's inbox too", allowing("quorate.c.inbox.billing.>", "quorate.c.inbox.KEY.>"), "KEY"],
  ["a wider permission too", allowing("quorate.c.inbox.billing.>", "quorate.>"), "KEY"],
  ["claims of wrong types", { tags: 1, ...allowing(null) }, "KEY"],
])("the inbox of a JWT with %s", (_, nats, login) => {
  expect(inboxTokenForJwt(`a.${Buffer.from(JSON.stringify({ nats })).toString("base64url")}.b`, "KEY")).toBe(
    login,
  );
});
