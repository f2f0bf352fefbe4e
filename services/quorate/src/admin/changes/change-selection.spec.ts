import { utf8 } from "@quorate/base";
import { isSelected } from "../past/snapshot";
import { parseChangeSelection, type SelectionFlags } from "./change-selection";

const PATHS = [
  ...[
    "configmaps/shop/api",
    "events.example.com/things/shop/api",
    "events/shop/a",
    "ingress/shop/api",
    "leases/shop/a",
  ],
  ...[
    "limitranges/shop/a",
    "minions/shop",
    "namespaces/shop",
    "pods/shop-2/api",
    "pods/shop/api",
    "podtemplates/shop/a",
  ],
  ...["services/specs/shop/api", "serving.knative.dev/services/shop/api", "zoo.example.com/mice/shop/a"],
];
const KINDS: Readonly<Record<string, string>> = { services: "Service", mice: "Mouse", things: "Thing" };

/** Returns the paths that are read and then kept, once for each part that has them. */
function selected(flags: SelectionFlags): string[] {
  const { parts, has, hasKind } = parseChangeSelection(utf8("/k"), flags);
  return parts
    .flatMap((range) => PATHS.filter((path) => isSelected(utf8(`/k/${path}`), { range, has: has! })))
    .filter((path) => hasKind!(`/k/${path}`, KINDS[path.split("/")[1]!]));
}

describe("the keys that quorate changes selects", () => {
  it("are all of a namespace, each once and in key order", () => {
    const others = ["minions/shop", "pods/shop-2/api"];
    expect(selected({ kubernetesNamespace: "shop" })).toEqual(PATHS.filter((path) => !others.includes(path)));
  });

  it.each([
    [{ kind: "ing" }, ["ingress/shop/api"]],
    [{ kind: "Service" }, ["services/specs/shop/api"]],
    [{ kind: "services.serving.knative.dev" }, ["serving.knative.dev/services/shop/api"]],
    [{ kind: "mouse" }, ["zoo.example.com/mice/shop/a"]],
    [{ kind: "namespace", kubernetesNamespace: "shop" }, ["namespaces/shop"]],
    [{ kind: "pods", name: "api" }, ["pods/shop-2/api", "pods/shop/api"]],
    [{ name: "shop" }, ["minions/shop", "namespaces/shop"]],
    [{ kind: "misspelt" }, []],
  ])("follow %j", (flags, paths) => {
    expect(selected(flags)).toEqual(paths);
  });

  it.each([
    ["/registry/leases/shop/a", {}, true],
    ["/registry/events/shop/", { prefix: true }, true],
    ["/registry/events/", { prefix: true }, true],
    ["/registry", { kind: "lease" }, true],
    ["/registry/events", { prefix: true }, false],
    ["/registry/events/shop/a", { fromKey: true }, false],
    ["/registry/pods/", { prefix: true }, false],
  ])("are all noise for %s with %j: %s", (key, flags, expected) => {
    expect(parseChangeSelection(utf8(key), flags).isAllNoise).toBe(expected);
  });
});
