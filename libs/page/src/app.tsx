import { problemsOf, verdictOf, type Overview } from "@quorate/inspection";
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { mayWrite, readOverview } from "./gateway/cluster";
import { RefusedError, session } from "./gateway/requests";
import { useLoaded, type Loaded } from "./loading";
import { linkTo, usePlace } from "./place";
import { ClusterView } from "./views/cluster-view";
import { KeysView } from "./views/keys-view";
import { LoadView } from "./views/load-view";
import { LoginView } from "./views/login-view";
import { StorageView } from "./views/storage-view";
import { WatchView } from "./views/watch-view";

const VIEWS = { cluster: "Cluster", load: "Load", keys: "Keys", watch: "Watch", storage: "Storage" };
const OVERVIEW_EVERY_MS = 500;

export function App(): VNode {
  const place = usePlace();
  const view = Object.hasOwn(VIEWS, place.view) ? place.view : "cluster";
  const [isEditing, setEditing] = useState(false);
  const [needsLogin, setNeedsLogin] = useState(false);
  const loaded = useLoaded(
    // Asking on without a login would fill the audit log with refusals.
    async (signal) => (needsLogin ? undefined : await readOverview(signal)),
    [needsLogin],
    OVERVIEW_EVERY_MS,
  );
  const isWriter = useLoaded(mayWrite, []).value === true;
  if (loaded.error instanceof RefusedError && loaded.error.needsLogin) setNeedsLogin(true);
  if (needsLogin) return <LoginView />;
  const overview = loaded.value;
  return (
    <>
      <header>
        <h1>Quorate</h1>
        <nav>
          {Object.entries(VIEWS).map(([name, title]) => (
            <a href={linkTo({ view: name })} aria-current={name === view && "page"}>
              {title}
            </a>
          ))}
        </nav>
        {isWriter && (
          <label>
            <input type="checkbox" checked={isEditing} onChange={() => setEditing(!isEditing)} /> Allow
            editing
          </label>
        )}
        {session.user !== undefined && <button onClick={logOut}>Log out {session.user}</button>}
      </header>
      <main>
        <Verdict {...loaded} />
        {overview && view === "cluster" && <ClusterView overview={overview} />}
        {overview && view === "load" && <LoadView details={overview.details} />}
        {overview && view === "keys" && <KeysView place={place} isEditing={isEditing} />}
        {overview && view === "watch" && <WatchView prefix={place.prefix ?? ""} />}
        {overview && view === "storage" && <StorageView overview={overview} />}
      </main>
    </>
  );
}

function Verdict({ value, error }: Loaded<Overview | undefined>): VNode {
  if (error === undefined) {
    const { state, text } = value ? verdictOf(value) : { state: "", text: "Asking the members…" };
    const problems = value ? problemsOf(value).length : 0;
    return (
      <p role="status" class={`verdict ${state}`}>
        {text}{" "}
        {problems > 0 && (
          <a href={linkTo({ view: "cluster" })}>
            {problems === 1 ? "1 thing needs" : `${problems} things need`} attention.
          </a>
        )}
      </p>
    );
  }
  const others = (value?.members ?? []).flatMap(({ name, clientUrls }) =>
    clientUrls
      .filter((url) => /^https?:\/\//.test(url) && url !== location.origin)
      .map((url) => <a href={url}>Ask {name}</a>),
  );
  return (
    <p role="status" class="verdict error">
      {location.host} doesn't answer ({error.message}). What you see is out of date. {others}
    </p>
  );
}

function logOut(): void {
  session.logOut();
  location.reload();
}
