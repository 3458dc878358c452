import pytest
from noctaya_api.hub_address import address_advice
from noctaya_api.model_source import ModelSourceError, parse_model_source


@pytest.mark.parametrize(
    ("address", "advice"),
    [
        ("https://huggingface.co/Qwen/Qwen3-8B", "hf://Qwen/Qwen3-8B"),
        (" huggingface.co/org/name/?library=vllm#usage\n", "hf://org/name"),
        ("https://hf.co/org/name.git", "hf://org/name"),
        ("https://huggingface.co/gpt2/tree/main", "hf://gpt2"),
        (
            "https://huggingface.co/org/name/tree/refs%2Fpr%2F2/onnx",
            "hf://org/name@refs/pr/2, and list 'onnx/*' in model.source.files.include",
        ),
        ("https://huggingface.co/org/name?show_file_info=M-Q8_0.gguf", "hf://org/name/M-Q8_0.gguf"),
        ("hf.co/org/name/tree/v2/sub?show_file_info=sub%2Fa+b.gguf", "hf://org/name/sub/a+b.gguf@v2"),
        ("https://huggingface.co/org/name/tree/main/UD-Q8_K_XL", "hf://org/name:UD-Q8_K_XL"),
        ("https://huggingface.co/org/name/raw/v2/a.gguf", "hf://org/name/a.gguf@v2"),
        ("https://huggingface.co/org/name/commits/v2", "hf://org/name@v2"),
        ("https://huggingface.co/org/name/discussions/3", "hf://org/name"),
        ("hf.co/org/name/a.gguf", "hf://org/name/a.gguf"),
        ("modelscope.cn/models/org/name/file/view/master?fileName=a.gguf", "modelscope://org/name/a.gguf"),
        ("modelscope.cn/api/v1/models/o/n/repo?Revision=v2&FilePath=a.gguf", "modelscope://o/n/a.gguf@v2"),
        ("https://huggingface.co/org/name/commit/0a1b2c", "hf://org/name@0a1b2c"),
        (
            "https://huggingface.co/org/name/resolve/v2/q%204.gguf?download=true",
            "hf://org/name/q 4.gguf@v2",
        ),
        (
            "https://huggingface.co/org/name/blob/main/a.onnx",
            "hf://org/name, and list 'a.onnx' in model.source.files.include",
        ),
        ("hf.co/org/name:Q4_K_M", "hf://org/name:Q4_K_M"),
        ("https://hf-mirror.com/org/name", "hf://org/name, with model.source.endpoint https://hf-mirror.com"),
        ("https://www.modelscope.cn/models/org/name/files", "modelscope://org/name"),
        ("hf://https://huggingface.co/org/name", "hf://org/name"),
        ("hf://org/name/tree/v2", "hf://org/name@v2"),
    ],
)
def test_the_address_of_a_page_is_refused_with_the_uri_to_write(address: str, advice: str) -> None:
    with pytest.raises(ModelSourceError) as refused:
        parse_model_source(address)
    assert str(refused.value).endswith(f"is the address of a web page; write {advice}")


@pytest.mark.parametrize(
    "address", ["https://hf.co/datasets/org/name", "https://modelscope.cn/models", "https://example.com/a/b"]
)
def test_no_uri_is_made_up_for_other_pages(address: str) -> None:
    assert address_advice(address) == ""


@pytest.mark.parametrize("path", ["hf.co/org/name", "https://hf.co/org/name/resolve/main/q.gguf", "org/tree"])
def test_what_an_engine_can_download_stays_valid(path: str) -> None:
    assert parse_model_source(f"hf://{path}").path == path
