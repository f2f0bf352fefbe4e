import { CLUSTER_VERSION_MAX, SINCE } from "./cluster-version";

// A cluster never goes beyond the highest version, so a behaviour of a later one would never begin.
it("the newest behaviour begins with the highest cluster version", () => {
  expect(Math.max(...Object.values(SINCE))).toBe(CLUSTER_VERSION_MAX);
});
