"""The work of the job runner, done in the test's own thread."""


def list_due(job):
    return list(job.select_due().values_list("pk", flat=True))


def run_lane(job, lane):
    """Run the steps of a lane until none is due. This can replace `Job.dispatch`."""
    assert not all(job.run_next(lane) for _ in range(200)), f"The job {job.name} never pauses."


def run_due(job):
    """Run one step of each row that is due now, and return their number."""
    return sum(job.run_next(lane) for lane in list(job.select_due().values_list(job.lane, flat=True)))
