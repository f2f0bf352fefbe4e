import type { Manifest, Mapping } from "./render-chart";

export interface Probe {
  readonly httpGet: { readonly path: string; readonly port: string; readonly scheme?: string };
  readonly periodSeconds: number;
  readonly failureThreshold?: number;
}

export interface Container {
  readonly name: string;
  readonly command?: readonly string[];
  readonly args?: readonly string[];
  readonly env?: readonly {
    readonly name: string;
    readonly value?: string;
    readonly valueFrom?: { readonly fieldRef?: { readonly fieldPath: string } };
  }[];
  readonly ports?: readonly { readonly name: string; readonly containerPort: number }[];
  readonly volumeMounts?: readonly { readonly name: string; readonly mountPath: string }[];
  readonly securityContext: Mapping;
  readonly resources: Mapping;
  readonly startupProbe?: Probe;
  readonly readinessProbe?: Probe;
  readonly livenessProbe?: Probe;
}

export interface Volume {
  readonly name: string;
  readonly configMap?: { readonly name: string };
  readonly secret?: {
    readonly secretName: string;
    readonly items?: readonly { readonly key: string; readonly path: string }[];
    readonly defaultMode?: number;
  };
}

/** An object that creates pods, with the parts of its template that tests read. */
export interface PodOwner {
  readonly kind: string;
  readonly name: string;
  readonly replicas: number;
  readonly spec: Mapping;
  /** The headless service that gives the pods their names. */
  readonly service: string | undefined;
  readonly template: unknown;
  readonly labels: Readonly<Record<string, string>>;
  readonly security: Mapping;
  readonly tokenMounted: boolean | undefined;
  readonly containers: readonly Container[];
  readonly volumes: readonly Volume[];
  /** Names of the volume claims of each pod. */
  readonly claims: readonly string[];
}

interface OwnerSpec {
  readonly replicas: number;
  readonly serviceName?: string;
  readonly volumeClaimTemplates?: readonly { readonly metadata: { readonly name: string } }[];
  readonly template: {
    readonly metadata: { readonly labels: Readonly<Record<string, string>> };
    readonly spec: {
      readonly securityContext: Mapping;
      readonly automountServiceAccountToken?: boolean;
      readonly containers: readonly Container[];
      readonly volumes?: PodOwner["volumes"];
    };
  };
}

const ZONE_FIELD = "metadata.labels['topology.kubernetes.io/zone']";

/** A container's command line and variables in a pod of this name, on a node of this zone. */
export function startOf(
  { command = [], args = [], env = [] }: Container,
  pod: string,
  zone = "",
): { readonly command: readonly string[]; readonly environment: Readonly<Record<string, string>> } {
  return {
    command: [...command, ...args].map((word) => word.replace("$(POD_NAME)", pod)),
    environment: Object.fromEntries(
      env.map(({ name, value, valueFrom }) => [
        name,
        value ?? (valueFrom?.fieldRef?.fieldPath === ZONE_FIELD ? zone : pod),
      ]),
    ),
  };
}

export function podsOf(manifests: readonly Manifest[]): PodOwner[] {
  return manifests
    .filter(({ kind }) => kind === "StatefulSet" || kind === "Deployment")
    .map(({ kind, metadata, spec }) => {
      const { replicas, serviceName, volumeClaimTemplates, template } = spec as unknown as OwnerSpec;
      return {
        kind,
        name: metadata.name,
        replicas,
        spec: spec!,
        service: serviceName,
        template,
        labels: template.metadata.labels,
        security: template.spec.securityContext,
        tokenMounted: template.spec.automountServiceAccountToken,
        containers: template.spec.containers,
        volumes: template.spec.volumes ?? [],
        claims: (volumeClaimTemplates ?? []).map((claim) => claim.metadata.name),
      };
    });
}
