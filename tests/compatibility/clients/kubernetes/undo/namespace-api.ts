import type { ControlPlane } from "../control-plane";
import {
  apiVersionOf,
  collectionPath,
  keyOf,
  NAMESPACED_KINDS,
  type ApiObject,
  type Kind,
  type Manifest,
  type Objects,
} from "./objects";

const NOT_FOUND = 404;
const CONFLICT = 409;

/**
 * Calls the API server for the objects of one namespace. Each method throws if the server refuses the call.
 */
export class NamespaceApi {
  constructor(
    private readonly plane: ControlPlane,
    readonly name: string,
  ) {}

  /** Leaves an existing object of that name as it is. */
  async create(manifest: Manifest): Promise<void> {
    const object = { apiVersion: apiVersionOf(manifest.kind), ...manifest };
    await this.#send("POST", collectionPath(manifest.kind, this.name), object, CONFLICT);
  }

  find(kind: Kind, name: string): Promise<ApiObject | undefined> {
    return this.#send("GET", this.#path(kind, name), undefined, NOT_FOUND);
  }

  /**
   * @param name May end with a subresource.
   * @returns `undefined` if the object doesn't exist.
   */
  patch(kind: Kind, name: string, patch: object): Promise<ApiObject | undefined> {
    return this.#send("PATCH", this.#path(kind, name), patch, NOT_FOUND);
  }

  async delete(kind: Kind, name: string, cascade: "Background" | "Orphan" = "Background"): Promise<void> {
    await this.#send("DELETE", `${this.#path(kind, name)}?propagationPolicy=${cascade}`);
  }

  async deleteLabelled(kind: Kind, selector: string): Promise<void> {
    await this.#send("DELETE", `${collectionPath(kind, this.name)}?labelSelector=${selector}`);
  }

  /** The namespace, its objects and its volumes, all at one revision. */
  async read(): Promise<{ readonly revision: number; readonly objects: Objects }> {
    const objects = new Map<string, ApiObject>();
    const list = async (kind: Kind, query: string): Promise<string> => {
      const { metadata, items } = JSON.parse(
        await this.plane.get(0, `${collectionPath(kind, this.name)}?${query}`),
      ) as { metadata: { resourceVersion: string }; items: ApiObject[] };
      // The items of a list lack their kind.
      for (const item of items) objects.set(keyOf(kind, this.name, item.metadata.name), { ...item, kind });
      return metadata.resourceVersion;
    };
    const revision = await list("Namespace", `fieldSelector=metadata.name=${this.name}`);
    const exact = `resourceVersion=${revision}&resourceVersionMatch=Exact`;
    await Promise.all([
      list("PersistentVolume", `${exact}&labelSelector=namespace=${this.name}`),
      ...NAMESPACED_KINDS.map((kind) => list(kind, exact)),
    ]);
    return { revision: Number(revision), objects };
  }

  #path(kind: Kind, name: string): string {
    return `${collectionPath(kind, this.name)}/${name}`;
  }

  /** @param harmless A status that is no failure, and has no object. */
  async #send(method: string, path: string, object?: object, harmless?: number) {
    const { status, body } = await this.plane.send(0, method, path, object);
    if (status === harmless) return undefined;
    if (status >= 300) throw new Error(`${method} ${path}: ${status} ${body}`);
    return JSON.parse(body) as ApiObject;
  }
}
