import { takeBackCommand } from "./take-back";

it("the command that takes an undo back has its keys and its connection, but no secret", () => {
  const words = [
    ...[
      "undelete",
      "--prefix",
      "--range-end",
      "a://b@c",
      "--as-of",
      "10 minutes ago",
      "--plan=history-1-2-abcd",
      "--yes",
      "--replace",
      "/r",
    ],
    ...[
      "--user",
      "root:secret",
      "--password=secret",
      "--nats-url",
      "nats://a:se@cret@h:1,nats://h:2",
      "--",
      "-my://key@ 1",
    ],
  ];
  expect(takeBackCommand(words, 77).replace(/.*?undelete/, "undelete")).toBe(
    "undelete --prefix --range-end a://b@c --replace /r --user root --nats-url nats://h:1,nats://h:2 --as-of 77 --yes -- '-my://key@ 1'",
  );
});
