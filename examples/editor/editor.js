// A shared text editor. Open it as /?server=ws://127.0.0.1:1234&room=42&name=Ann&ticket=TICKET
import { EditorView, keymap } from "@codemirror/view";
import { yCollab, yUndoManagerKeymap } from "y-codemirror.next";
import { WebsocketProvider } from "y-websocket";
import * as Y from "yjs";

const query = new URLSearchParams(location.search);
const show = (id, text) => (document.getElementById(id).textContent = text);

const doc = new Y.Doc();
const provider = new WebsocketProvider(query.get("server") ?? "ws://127.0.0.1:1234", query.get("room") ?? "demo", doc, {
  params: { ticket: query.get("ticket") ?? "" },
  // Tabs of one browser would otherwise exchange edits directly, and hide a partition.
  disableBc: true,
});
provider.on("status", ({ status }) => show("status", status));
provider.on("closed", ({ reason }) => show("status", reason));

const { awareness } = provider;
awareness.on("change", () => show("people", [...awareness.getStates().values()].map((it) => it.user?.name).join(", ")));
awareness.setLocalStateField("user", { name: query.get("name") ?? "Guest", color: `hsl(${doc.clientID % 360} 70% 40%)` });

new EditorView({
  parent: document.getElementById("editor"),
  extensions: [keymap.of(yUndoManagerKeymap), EditorView.lineWrapping, yCollab(doc.getText("text"), awareness)],
});
