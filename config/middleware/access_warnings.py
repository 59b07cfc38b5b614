"""Middleware that tells a user if their withdrawal of access would not survive a restore of the database."""

from django.contrib import messages
from django.http import HttpRequest
from django.http.response import HttpResponseBase
from django.utils.decorators import async_only_middleware

from config.middleware.api_fast_path import AsyncGetResponse
from vaults.revocations.changes import request_warnings


@async_only_middleware
def access_warnings(get_response: AsyncGetResponse) -> AsyncGetResponse:
    async def middleware(request: HttpRequest) -> HttpResponseBase:
        request_warnings.set(warnings := set[str]())
        response = await get_response(request)
        for text in warnings:
            messages.warning(request, text)
        return response

    return middleware
