import {
  apiResourceOf,
  builtInKindNamed,
  builtInKindOf,
  isInNamespace,
  parseRegistryKey,
  storedResourceOf,
} from "./registry-key";

describe("the keys of Kubernetes", () => {
  it.each([
    ["pods/shop/api", "Pod", "pods", "shop"],
    ["ingress/shop/api", "Ingress", "ingresses", "shop"],
    ["services/specs/shop/api", "Service", "services", "shop"],
    ["services/endpoints/shop/api", "Endpoints", "endpoints", "shop"],
    ["networkpolicies/shop/api", "NetworkPolicy", "networkpolicies", "shop"],
    ["minions/api", "Node", "nodes", undefined],
    [
      "apiextensions.k8s.io/customresourcedefinitions/api",
      "CustomResourceDefinition",
      "customresourcedefinitions",
      undefined,
    ],
    ["serving.knative.dev/services/shop/api", undefined, "services", "shop"],
    ["example.com/pods/api", undefined, "pods", undefined],
  ])("reads %s", (path, kind, resource, namespace) => {
    const key = parseRegistryKey(`/registry/${path}`)!;
    expect([builtInKindOf(key), apiResourceOf(key), key.namespace, key.name]).toEqual([
      kind,
      resource,
      namespace,
      "api",
    ]);
  });

  it.each(["/registry/health", "/registry/a/b/c/d", "/other/pods/shop/api"])(
    "takes %s for no object's key",
    (key) => {
      expect(parseRegistryKey(key)).toBeUndefined();
    },
  );

  it("counts a Namespace among its own objects, but no other object of its name", () => {
    const paths = [
      "namespaces/shop",
      "pods/shop/a",
      "minions/shop",
      "example.com/namespaces/shop",
      "pods/shop2/a",
    ];
    expect(paths.filter((path) => isInNamespace(parseRegistryKey(`/k/${path}`, "/k/")!, "shop"))).toEqual(
      paths.slice(0, 2),
    );
  });

  it("finds where a built-in kind is stored, by its type or by a name of kubectl", () => {
    expect(storedResourceOf("networking.k8s.io/v1", "Ingress")).toBe("ingress");
    expect(storedResourceOf("serving.knative.dev/v1", "Service")).toBeUndefined();
    for (const name of ["Deployment", "deployments", "deploy", "deployments.apps"])
      expect(builtInKindNamed(name)).toEqual({ kind: "Deployment", path: "deployments" });
    expect(builtInKindNamed("services.serving.knative.dev")).toBeUndefined();
  });
});
