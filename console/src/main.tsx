import { render } from "preact";
import { App } from "./app.tsx";
import "uplot/dist/uPlot.min.css";
import "./style/base.css";
import "./style/frame.css";
import "./style/parts.css";
import "./style/map.css";
import "./style/tables.css";
import "./style/loss.css";
import "./style/conflicts.css";
import "./style/data.css";
import "./style/plan.css";
import "./style/sql.css";

const place = document.getElementById("console");
if (place !== null) render(<App />, place);
