"""MLflow runs its Alembic migrations, which create triggers, and then tracks a run and registers a model."""

import os

import mlflow

url = os.environ["DATABASE_URL"].replace("postgresql:", "postgresql+psycopg2:")
mlflow.set_tracking_uri(url)
client = mlflow.MlflowClient(url, url)
experiment = client.create_experiment("prices", tags={"team": "shop"})
run = client.create_run(experiment).info.run_id
client.log_param(run, "depth", 3)
for step, loss in enumerate([float("nan"), float("inf"), 0.5]):
    client.log_metric(run, "loss", loss, step=step)
found = client.search_runs([experiment], "metrics.loss > 0 and params.depth = '3'", order_by=["metrics.loss desc"])
print([it.data.metrics for it in found], len(client.get_metric_history(run, "loss")))
print([it.name for it in client.search_experiments(filter_string="tags.team = 'shop'")])
client.create_registered_model("forecast")
client.create_model_version("forecast", "models/1", run)
client.set_registered_model_alias("forecast", "live", "1")
client.rename_registered_model("forecast", "demand")
print([(it.name, it.version) for it in client.search_model_versions("name = 'demand'")])
client.delete_experiment(experiment)
