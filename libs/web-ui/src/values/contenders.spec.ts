import { contenderName } from "./contenders";

it.each([
  ["/locks/a/abc", "2748", "/locks/a"],
  ["jobs/abc-2", "2748", "jobs"],
  ["jobs/-abc", "-2748", "jobs"],
  ["jobs/abd", "2748", undefined],
  ["jobs/0", "0", undefined],
  ["abc", "2748", undefined],
])("takes the key %s with lease %s for a contender of %s", (key, lease, name) => {
  expect(contenderName(key, lease)).toBe(name);
});
